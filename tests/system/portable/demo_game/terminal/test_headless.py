"""What the automatic player without an interface prints, and how its session ends."""

import re

import pytest
from click.testing import CliRunner

import failover
from demo_game.cli import main
from demo_game.client.config import SessionConfig
from demo_game.terminal import session


@pytest.mark.parametrize(
    ("arguments", "output"),
    [
        (
            ("host", "--bind", "0.0.0.0"),
            r"Ticket: failover1-\w+\nShort code: \w{4}-\w{4}\nWorks on this network .*\n",
        ),
        (("host", "--bind", "127.0.0.1"), r"Ticket: failover1-\w+\n"),
        (("host", "--bind", "127.0.0.1", "--report", "-"), r"(\n|\{.*\n)+"),
        (("solo", "--bind", "127.0.0.1"), ""),
    ],
    ids=["lan", "loopback", "journal", "solo"],
)
def test_the_invitation_is_printed_where_it_is_of_use(arguments, output, tmp_path, monkeypatch):
    run_client = session.run_client

    def run_until_invited(config, step, output):
        def is_running(client):
            is_done = client.place >= 0 and bool(client.code) == config.has_code and client.status is not None
            return step(client) and not is_done

        run_client(config, is_running, output)

    monkeypatch.setattr(session, "run_client", run_until_invited)
    monkeypatch.setattr("demo_game.play.journal.Journal.__exit__", lambda *_: None)  # it would close the capture
    result = CliRunner().invoke(main, [*arguments, "--headless", "--pace", "0", "--data", str(tmp_path)])
    assert result.exit_code == 0 and re.fullmatch(output, result.stdout)


def test_an_error_that_stops_the_member_ends_the_session(tmp_path):
    async def fail(member):
        member._lifecycle.stop(failover.StorageFailed("disk full"))

    def step(client):
        if client.is_open:
            client._member.run(fail)
        return True

    with pytest.raises(failover.FailoverError, match="the game has stopped: disk full"):
        session.run_client(SessionConfig("Ada", tmp_path, create=True, bind="127.0.0.1"), step, print)
