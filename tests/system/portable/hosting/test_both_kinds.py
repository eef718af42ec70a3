"""A server in the player's process and a server script load, save and advise alike."""

import json
import os
import sys
from contextlib import ExitStack
from functools import partial
from textwrap import dedent, indent

import pytest

from tests.support.paths import ROOT
from tests.support.waiting import wait_for
from tests.system.support.program import Program

PROGRAM = ROOT / "tests" / "system" / "programs" / "either_server.py"
MINER = """
class Miner:
    def __init__(self):
        self.gold = 0
"""
DEEPER_MINER = MINER + "        self.depth = 1\n"
MIGRATE = """
def migrate(world, version):
    world.gold += 10
    world.depth = version
"""


class Author(ExitStack):
    """Edits a game, and starts its players."""

    def __init__(self, folder, is_script):
        super().__init__()
        self.folder = folder
        self.is_script = is_script

    def write(self, serve, model=MINER):
        source = f"{model}\n\ndef serve(load, save):\n{indent(dedent(serve), '    ')}\n"
        (self.folder / "model.py").write_text(source)

    def start(self, name="Ada", code=None, version=1, game_id="org.example.mine"):
        server = str(PROGRAM) if self.is_script else None
        options = {"game_id": game_id, "name": name, "code": code, "version": version, "server": server}
        environment = os.environ | {
            "PYTHONPATH": os.pathsep.join([str(ROOT), str(self.folder)]),
            "PYTHONDONTWRITEBYTECODE": "1",  # a cached model can hide an edit within the same second
        }
        return self.enter_context(Program(sys.executable, PROGRAM, json.dumps(options), env=environment))

    def run(self, serve, model=MINER, **options):
        """Open and close the game. Return the server's result, or why the game did not open."""
        self.write(serve, model)
        player = self.start(**options)
        outcome = player.expect(r"(?:result|refused): (.*?)\r?\n")[1]
        player.finish()
        return outcome


@pytest.fixture(params=["in the player's process", "script"])
def author(request, tmp_path, relaxed_timing):
    with Author(tmp_path, is_script=request.param == "script") as author:
        yield author


def test_load_returns_a_copy_of_the_latest_save_and_closing_keeps_an_unconfirmed_one(author):
    first = """
        seen = [load()]
        miner = Miner()
        save(miner).result()
        save(miner).result()
        miner.gold = 1
        save(miner)
        miner.gold = 2
        return [*seen, load().gold, load() is load()]
    """
    assert author.run(first) == "[None, 1, False]"
    assert author.run("return load().gold") == "1"


def test_each_server_continues_from_the_last_confirmed_save_during_handovers(author):
    author.write("""
        import os
        miner = load() or Miner()
        while True:
            miner.gold += 1
            save(miner).result()
            os.write(1, b"confirmed %d\\n" % miner.gold)
    """)
    ada = author.start()
    ben = author.start("Ben", ada.expect(r"ticket: (\S+)\s")[1])

    def hand_over(host, successor, name):
        host.type(name)
        return successor.poll_line("confirmed")

    ada.expect("confirmed")
    for host, successor, name in [(ada, ben, "Ben"), (ben, ada, "Ada")] * 2:
        successor.skip_lines()
        wait_for(partial(hand_over, host, successor, name), f"{name}'s first save")
    confirmed = [line for line in ada.lines + ben.lines if line.startswith("confirmed")]
    assert len(confirmed) == len(set(confirmed))  # after a lost save, the next server would repeat its number


@pytest.mark.parametrize(
    ("mistake", "advice"),
    [
        ("save(Miner())", r"would erase what earlier servers have saved; call load\(\) after"),
        ("load(); save(None)", "cannot save None"),
        ("import tools; load(); save([tools.Pick(), save])", "for state_types: "),
    ],
    ids=["no load", "None", "unlisted classes"],
)
def test_a_bad_save_is_explained_gets_its_kinds_reaction_and_changes_nothing(author, mistake, advice):
    author.run("miner = Miner(); miner.gold = 7; save(miner).result()")
    (author.folder / "tools.py").write_text("class Pick: pass\n")
    author.write(mistake)
    ada = author.start()
    ada.expect(f"(?s)cannot save the world.*{advice}")
    if author.is_script:
        ada.expect("MoveRejected: Ada's server has stopped: either_server.py cannot save the world")
    else:
        ada.expect("MoveRejected: The game cannot be saved because of an error")
        assert "StopHost" not in ada.output
    ada.finish()
    assert author.run("return load().gold") == "7"


def test_after_a_failed_save_only_a_server_in_the_players_process_can_save_again(author):
    author.write("""
        import logging, threading
        miner = Miner()
        if load():
            return "restarted"
        save(miner).result()
        miner.gold = 1
        other = threading.Thread(target=lambda: save(miner).result())

        class SlowHandler(logging.Handler):
            def emit(self, record):
                other.start()
                other.join(0.5)

        logging.getLogger("failover").addHandler(SlowHandler(logging.ERROR))
        try:
            save(None)
        except Exception:
            other.join()
    """)
    ada = author.start()
    ada.expect("server has stopped" if author.is_script else "result:")
    ada.finish()
    assert author.run("return load().gold") == ("0" if author.is_script else "1")


def test_slow_saves_cause_one_warning_that_names_the_slow_part(author):
    model = f"""{MINER}
import time
from failover.rooms import adapter
ENTRIES = [adapter(Miner, dump=lambda miner: time.sleep(0.02), load=lambda _: Miner())]
"""
    author.write('while True: save({"map": [Miner()]})', model)
    ada = author.start()
    ada.expect(r'each save takes \d+ ms .* add static\(dict, "map"\) to state_types')
    assert ada.output.count("each save takes") == 1


def test_the_advice_for_an_edited_class_names_the_authors_calls_and_leads_to_the_saved_game(author):
    read = "miner = load(); save(miner).result(); return miner.gold, miner.depth"
    receiver = "attach" if author.is_script else "share_hosting"
    author.run("save(Miner()).result()")

    advice = author.run(read, DEEPER_MINER)
    assert "Miner.depth" in advice and "pass version=2 " in advice and f"migrate to {receiver}." in advice
    assert f"Pass migrate to {receiver}," in author.run(read, DEEPER_MINER, version=2)
    for _ in range(2):
        assert author.run(read, DEEPER_MINER + MIGRATE, version=2) == "(10, 1)"


def test_a_failing_migrate_is_named_and_leaves_the_save_unchanged(author):
    author.run("save(Miner()).result()")
    author.write("return load()", MINER + "def migrate(world, version): raise KeyError('gold')")
    ada = author.start(version=2)
    ada.expect(r"does not fit version 2: migrate raised KeyError: 'gold'\. Correct migrate\.")
    ada.finish()
    assert "share_hosting." not in ada.output
    assert author.run("return load().gold") == "0"


def test_a_ticket_for_another_game_names_the_id_that_its_author_chose(author):
    author.write("pass")
    ticket = author.start().expect(r"ticket: (\S+)\s")[1]
    refusal = author.run("pass", name="Ben", code=ticket, game_id="org.example.other")
    assert refusal == "This invitation is for a different game (org.example.mine)."
