"""Every wait for a server script has a reason on each screen, and a way out."""

import os
import signal

import pytest

from tests.support.tiers import long
from tests.support.waiting import wait_for
from tests.system.support.inline_script import ATTACH, SERVE, write_script
from tests.system.support.script_game import ScriptGame, wait_until_hosting

HOLD = """
print(f"standby {os.getpid()}\\n", end="")  # one write, because the player shares this stream
while os.path.exists(__file__ + ".held"):
    time.sleep(0.05)
"""


@pytest.fixture
def game(relaxed_timing):
    with ScriptGame(bind="127.0.0.1") as game:
        yield game


def start_with_held_standby(game, folder):
    """Return Ada, who is the host, and Ben, whose standby has just been replaced by one that does not attach."""
    ada, ben = (
        game.start(each, server=write_script(folder / each, HOLD, ATTACH, SERVE)) for each in ("Ada", "Ben")
    )
    wait_until_hosting(ada, ben)
    ada.ask("first")
    (folder / "Ben" / "server.py.held").touch()
    since = len(ben.output)
    os.kill(int(ben.output.rpartition("standby ")[2].split()[0]), signal.SIGTERM)
    ben.expect("standby", since)
    return ada, ben


def test_the_former_host_is_told_that_it_waits_for_the_next_server(game, tmp_path):
    ada, ben = start_with_held_standby(game, tmp_path)
    ada.type("hand_over Ben")
    for player in (ada, ben):
        player.expect("prompt: Waiting for the server on Ben's computer")
    ada.clients[-1].wait_until_closed()  # a client that blocks gets to show the prompt
    (tmp_path / "Ben" / "server.py.held").unlink()
    assert ada.ask("second") == ["first", "second"]


@pytest.mark.long
def test_a_standby_that_hangs_is_not_counted_on_but_can_still_take_over(game, tmp_path):
    ada, ben = start_with_held_standby(game, tmp_path)
    ada.expect("prompt: Ben's computer cannot take over as the host: server.py has not started within 10 seconds")
    status = ada.status()
    assert (status["survives_crash"], status["next_host"]) == (False, "")
    ada.kill()
    ben.expect("prompt: Waiting for the server on Ben's computer")
    (tmp_path / "Ben" / "server.py.held").unlink()
    assert ben.ask("second") == ["first", "second"]


@pytest.mark.parametrize("names", [["Ada"], *long(["Ada", "Ben"])])
def test_a_player_can_try_again_once_every_computer_has_given_up(game, tmp_path, names):
    broken = tmp_path / "broken"
    broken.touch()
    script = write_script(tmp_path, ATTACH, f"assert not os.path.exists({str(broken)!r})\n", SERVE)
    players = [game.start(name, server=script) for name in names]
    for player in players:
        player.expect("keeps failing")
    for player in players:
        wait_for(lambda player=player: "No computer can run the server" in (player.status()["prompt"] or ""))
    broken.unlink()
    players[-1].type("choose restart")
    assert players[0].ask("first") == ["first"]


def test_a_guest_can_have_a_deadlocked_server_replaced(game, tmp_path):
    script = """
        def answer_or_hang(connection, address):
            if connection.recv(4, socket.MSG_PEEK) == b"hang":
                host.save([*world, "unconfirmed"])
                print("hanging", flush=True)
                threading.Event().wait()
            answer(connection, address)

        serve(socket.create_server(host.address), answer_or_hang)
    """
    ada, ben = (game.start(name, server=write_script(tmp_path, ATTACH, script)) for name in ("Ada", "Ben"))
    wait_until_hosting(ada, ben)
    ada.ask("first")
    ben.connect().send("hang")
    ada.expect("hanging")
    ben.type("restart")
    ben.clients[-1].wait_until_closed()
    assert ben.ask("second") == ["first", "unconfirmed", "second"]
    ada.expect("prompt: Ben has restarted the server")
    assert ada.status()["host"] == "Ben"
    assert "cannot run" not in ada.output + ben.output


def test_a_crashed_loop_is_replaced_whatever_its_names_but_a_crashed_handler_only_gets_an_offer(game, tmp_path):
    script = """
        connections = []

        def read_inputs(stream):
            return stream and stream.readline().strip()

        def run(stream):
            for frame in range(30):
                if read_inputs(stream):
                    print(json.dumps(os.getpid()), file=stream, flush=True)
                host.save([stream is None, frame])
                threading.Event().wait(0.05)
            raise IndexError("a bug")

        def handle(connection, address):
            stream = connection.makefile("rw")
            connections.append(stream)
            word = read_inputs(stream)
            print(json.dumps([os.getpid(), world]), file=stream, flush=True)
            if word != "look":
                threading.Thread(target=run, args=[stream if word == "handler" else None]).start()

        serve(socket.create_server(host.address), handle)
    """
    ada = game.start("Ada", server=write_script(tmp_path, ATTACH, script))
    pid, _ = ada.ask("handler")
    assert {ada.ask("move") for _ in range(30)} == {pid}
    ada.expect("prompt: A part of the server on Ada's computer has crashed")
    assert ada.connect().ask("loop")[0] == pid
    ada.expect("server.py crashed with IndexError: a bug")
    assert ada.ask("look")[1] == [True, 29]


def test_a_loop_whose_saves_are_mostly_skipped_hands_over_its_last_frame_and_is_recognized(game, tmp_path):
    script = """
        import failover.hosting.save_queue

        failover.hosting.save_queue.INTERVAL_S = 3600  # so that only the first call is due by itself
        failover.hosting.server.attachment.FRAME_WAIT_S = 60

        def run():
            for frame in range(10**6):
                host.save_if_due(world)
                if frame > 30 and world == ["skipped", "crash"]:
                    raise IndexError("a bug")
                threading.Event().wait(0.02)

        def handle(connection, address):
            stream = connection.makefile("rw")
            for line in stream:
                if line.strip() == "start":
                    threading.Thread(target=run).start()
                    while host.load() is None:
                        time.sleep(0.02)
                elif line.strip():
                    world.append(line.strip())
                print(json.dumps(world), file=stream, flush=True)

        serve(socket.create_server(host.address), handle)
    """
    server = write_script(tmp_path, ATTACH, script)
    ada, ben = (game.start(each, server=server) for each in ("Ada", "Ben"))
    wait_until_hosting(ada, ben)
    ada.ask("start")
    assert ada.ask("skipped") == ["skipped"]
    ada.type("hand_over Ben")
    wait_until_hosting(ben, ada)
    assert ben.ask("start") == ["skipped"]
    ben.ask("crash")
    ben.expect("server.py crashed with IndexError: a bug")


def test_a_handler_whose_last_save_is_skipped_is_reported(game, tmp_path):
    script = """
        import failover.hosting.save_queue

        failover.hosting.save_queue.INTERVAL_S = 3600

        def handle(connection, address):
            stream = connection.makefile("rw")
            for line in stream:
                for word in line.split():
                    world.append(word)
                    host.save_if_due(world)
                print(json.dumps(world), file=stream, flush=True)

        serve(socket.create_server(host.address), handle)
    """
    server = write_script(tmp_path, ATTACH, script)
    ada, ben = (game.start(each, server=server) for each in ("Ada", "Ben"))
    wait_until_hosting(ada, ben)
    ada.ask("saved skipped")
    ada.expect("no save has followed the last call of save_if_due")


@pytest.mark.parametrize("pool", ["concurrent.futures.ProcessPoolExecutor", *long("multiprocessing.Pool")])
def test_a_pool_in_a_script_without_a_guard_is_reported(game, tmp_path, pool):
    script = f"""
        import concurrent.futures
        multiprocessing.set_start_method("spawn", force=True)
        pool = {pool}(1)
        serve(socket.create_server(host.address), lambda *_: pool.map(abs, [1]))
    """
    ada = game.start("Ada", server=write_script(tmp_path, ATTACH, script))
    ada.connect()
    ada.expect("prompt: .* starts a multiprocessing worker.* `if __name__ == .__main__.:`")


def test_a_resumed_game_does_not_repeat_a_crash_that_the_author_has_fixed(game, tmp_path):
    ada = game.start("Ada", server=write_script(tmp_path, ATTACH, "raise IndexError('a bug')\n", SERVE))
    ada.wait_for_prompt("No computer can run the server.*a bug")
    assert ada.finish() == 0
    ada = game.start("Ada", server=write_script(tmp_path, ATTACH, SERVE))
    assert ada.ask("fixed") == ["fixed"]
    ada.status()
    assert "a bug" not in ada.output
