"""Tests `python -m tests.tools.lab`: option parsing, the final table and the JSON output."""

import argparse
import json
import os
import sys

import pytest

from tests.system.network.support.namespaces import NoLab, check_machine, run
from tests.tools.lab import bits_per_second, main, percent, queue


def test_rates_queue_limits_and_percentages_are_parsed_with_their_units():
    assert [bits_per_second(text) for text in ("10mbit", "512kbit", "1.5Gbit")] == [10e6, 512e3, 1.5e9]
    assert (queue("50ms"), queue("64kB")) == ({"queue_s": 0.05}, {"queue_s": 3600.0, "queue_bytes": 64_000})
    assert (percent("2"), percent("0.5%")) == (0.02, 0.005)


@pytest.mark.parametrize(("read", "text"), [(bits_per_second, "fast"), (queue, "long"), (percent, "101")])
def test_invalid_option_values_are_rejected(read, text):
    with pytest.raises(argparse.ArgumentTypeError):
        read(text)


@pytest.mark.long
def test_a_short_run_reports_its_measurements_and_removes_its_namespaces(monkeypatch, require, tmp_path, capsys):
    try:
        check_machine("nft", "conntrack")
    except NoLab as error:
        require(False, str(error))
    path = tmp_path / "seen.json"
    words = ["lab", "--members", "2", "--delay", "20", "--rate", "1mbit", "--seconds", "1.5", "--json", str(path)]
    monkeypatch.setattr(sys, "argv", words)
    assert main() == 0
    seen = json.loads(path.read_text())
    assert seen["commit_ms"]["number"] > 0
    assert seen["commit_ms"]["p50"] >= 20, "the emulated delay applies"
    assert seen["members"]["member 1"]["round_trips_ms"]["member 2"] >= 20
    assert "changes_of_host" in seen
    assert seen["links"]["carried"] > 0
    assert "host migrations" in capsys.readouterr().out
    assert f"fo-{os.getpid()}-" not in run("ip", "netns", "list")
