"""The settings that `run_machine` uses to open a service's member."""

from dataclasses import replace

import pytest
from click.testing import CliRunner

import failover
from failover.cli.main import main
from failover.service.cluster_file import ClusterFile
from failover.service.command_runner import CommandRunner
from failover.service.machine import LocalConfig, run_machine


class Opened(Exception):
    pass


@pytest.mark.parametrize("has_command", [True, False])
async def test_a_member_whose_command_outlives_it_never_uses_the_exit_notice(tmp_path, monkeypatch, has_command):
    def open_member(*args, settings, **options):
        raise Opened(settings)

    CliRunner().invoke(main, ["init", str(tmp_path / "office.toml"), "--members", "127.0.0.1:7700"])
    cluster = ClusterFile.parse((tmp_path / "office.toml").read_bytes(), {})
    cluster = replace(cluster, settings=replace(cluster.settings, exit_notice=True))
    place = LocalConfig(name="a", port=7700, folder=None, http=("127.0.0.1", 0))
    make_runner = (lambda environment: CommandRunner(["true"], environment)) if has_command else None
    monkeypatch.setattr(failover, "open_member", open_member)
    with pytest.raises(Opened) as opened:
        await run_machine(cluster, place, make_runner)
    assert opened.value.args[0].exit_notice is not has_command
