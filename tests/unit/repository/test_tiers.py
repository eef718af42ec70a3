"""`python -m tests` leaves no test out, keeps real-time tests apart, and reports failures."""

import pytest

from tests import stages
from tests.__main__ import OPTIONS, choose_tier, main
from tests.support.paths import ROOT


def paths_in(stage):
    return [argument for command in stage for argument in command if argument.startswith("tests/")]


@pytest.mark.parametrize("option", ["--all", "--long"])
def test_every_folder_of_tests_runs_once(option):
    folders = {"/".join(path.relative_to(ROOT).parts[:2]) for path in ROOT.glob("tests/**/test_*.py")}
    assert sorted(path for stage in choose_tier([option]) for path in paths_in(stage)) == sorted(folders)


@pytest.mark.parametrize("options", [[], ["tests/system"], *([option] for option in OPTIONS)], ids=str)
def test_nothing_takes_cpu_time_from_the_real_time_tests(options):
    (stage,) = [each for each in choose_tier(options) if "tests/system" in " ".join(paths_in(each))]
    real_time, *others = stage
    assert all(path.startswith("tests/system") for path in paths_in([real_time]))
    assert "--idle-priority" not in real_time
    assert all("--idle-priority" in command for command in others)


@pytest.mark.parametrize("scenario", stages.SCENARIOS)
def test_the_scenarios_of_the_quick_tier_exist(scenario):
    """CI runs whole folders, so it would not notice that a renamed test breaks the README's command."""
    file, name = scenario.split("::")
    assert f"def {name}(" in (ROOT / "tests" / "integration" / file).read_text(encoding="utf-8")


@pytest.mark.parametrize("arguments", [["-k", "storage"], ["tests/unit/repository/test_tiers.py::test_it"]])
def test_other_arguments_go_to_pytest(arguments):
    assert choose_tier(arguments)[-1] == (("pytest", *arguments),)


@pytest.mark.parametrize(
    ("arguments", "message"), [(["al"], "no such file or folder: al"), (["--all", "-x"], "leave it out")]
)
def test_bad_arguments_are_explained(capsys, arguments, message):
    with pytest.raises(SystemExit) as stopped:
        choose_tier(arguments)
    assert stopped.value.code == 2
    assert message in capsys.readouterr().err


def test_a_failure_in_any_command_of_a_stage_is_shown_and_stops_the_run(monkeypatch, capfd):
    planned = ((("platform",), ("no_such_module",)), (("this",),))
    monkeypatch.setattr("tests.__main__.choose_tier", lambda argv: planned)
    assert main() == 1
    output = capfd.readouterr().out
    assert "No module named no_such_module" in output
    assert output.splitlines()[-1] == "--- FAILED: no_such_module"
    assert "Zen of Python" not in output


def test_the_long_tier_continues_after_a_failure_and_resumes_with_what_has_not_passed(monkeypatch, tmp_path):
    monkeypatch.setattr(stages, "PROGRESS_FILE", tmp_path / "progress")
    commands = [command for (command,) in stages.LONG]

    def run_tier(option, failing=None):
        ran = []
        monkeypatch.setattr("sys.argv", ["tests", option])
        monkeypatch.setattr(
            "tests.__main__.run", lambda command, is_live: ran.append(command) or command == failing
        )
        return main(), ran

    assert run_tier("--long", failing=commands[1]) == (1, commands)
    assert run_tier("--resume") == (0, [commands[1]])
    assert run_tier("--resume") == (0, [])
    assert run_tier("--long") == (0, commands)
