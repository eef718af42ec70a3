"""Only the script's own process can serve, and neither its exit nor its children lose a save."""

import os

import pytest

from tests.support.tiers import long
from tests.support.waiting import wait_for
from tests.system.support.inline_script import ATTACH, SERVE, line_of, write_script
from tests.system.support.script_game import ScriptGame

needs_fork = pytest.mark.skipif(not hasattr(os, "fork"), reason="Windows does not fork")
REFUSED = r"prompt: .*server.py called host.{}\(\) in a child process.* reloader"


@pytest.fixture
def start(relaxed_timing, tmp_path):
    with ScriptGame(bind="127.0.0.1") as game:
        yield lambda *parts: game.start("Ada", server=write_script(tmp_path, *parts))


@pytest.mark.parametrize("call", ["save([1]).result()", *long("player_at(('127.0.0.1', 1))", "end()")])
def test_a_copy_of_the_script_that_tries_to_serve_ends_the_server(start, tmp_path, call):
    child = f"""
        if "child" in sys.argv:
            host.{call}
            print("returned")
        environment = {{name: value for name, value in os.environ.items() if "FAILOVER_SERVER" not in name}}
        subprocess.run([sys.executable, __file__, "child"], env=environment if {"end" in call} else None)
    """
    ada = start(ATTACH, child)
    ada.expect(REFUSED.format(call.partition("(")[0]))
    ada.expect("keeps failing")
    assert ada.output.count(f"server.py, line {line_of(tmp_path / 'server.py', call)}: ") == 1
    assert "returned" not in ada.output
    assert "Traceback" not in ada.output


@needs_fork
def test_a_forked_child_that_saves_ends_the_server(start):
    start(ATTACH, "if os.fork() == 0:\n    host.save([1])\n", SERVE).expect(REFUSED.format("save"))


@pytest.mark.parametrize("method", ["spawn", pytest.param("forkserver", marks=[needs_fork, pytest.mark.long])])
def test_a_worker_may_import_the_script_but_its_tasks_may_not_save(start, method):
    script = f"""
        host.save(world).result()
        ticks = threading.Semaphore(0)

        def tick():
            while True:
                host.save(world)
                ticks.release()
                time.sleep(0.01)

        if multiprocessing.current_process().name != "MainProcess" and {method == "spawn"}:
            threading.Thread(target=tick, daemon=True).start()

        def task(word):
            if word == "save":
                host.save(world)
            while ticks.acquire(blocking=False):
                pass
            for _ in range(2 if {method == "spawn"} else 0):
                ticks.acquire()
            return word.upper()

        def delegate(connection, address):
            with connection, connection.makefile("rw") as stream:
                for line in stream:
                    print(json.dumps(pool.apply(task, [line.strip()])), file=stream, flush=True)

        if __name__ == "__main__":
            pool = multiprocessing.get_context("{method}").Pool(1)
            serve(socket.create_server(host.address), delegate)
    """
    ada = start(ATTACH, script)
    assert ada.ask("word") == "WORD"
    assert "has stopped" not in ada.output
    ada.clients[-1].send("save")
    ada.expect(REFUSED.format("save"))


@pytest.mark.parametrize("method", ["spawn", pytest.param("fork", marks=needs_fork)])
def test_a_child_may_run_the_scripts_timers_exit_hooks_and_signal_handlers(start, method):
    script = f"""
        import atexit, signal
        saves = threading.Semaphore(0)

        def autosave():
            host.save(world)
            saves.release()
            timer = threading.Timer(0.05, autosave)
            timer.daemon = True
            timer.start()

        def on_signal(number, frame):
            host.save(world)

        def work():
            while saves.acquire(blocking=False):
                pass
            for _ in range(3 if {method == "spawn"} else 0):
                saves.acquire()
            signal.raise_signal(signal.SIGTERM)

        atexit.register(lambda: host.save(world))
        signal.signal(signal.SIGTERM, on_signal)
        if {method == "spawn"}:
            autosave()
            if __name__ == "__main__":
                child = multiprocessing.get_context("spawn").Process(target=work)
                child.start()
                child.join()
        elif (pid := os.fork()) == 0:
            sys.exit(work())
        else:
            os.waitpid(pid, 0)
        if __name__ == "__main__":
            serve(socket.create_server(host.address))
    """
    ada = start(ATTACH, script)
    assert ada.ask("first") == ["first"]
    assert "child process" not in ada.output


def test_the_text_of_the_end_keeps_joiners_and_emoji_but_no_controls(relaxed_timing, tmp_path):
    scotland = "\U0001f3f4\U000e0067\U000e0062\U000e0073\U000e0063\U000e0074\U000e007f"
    winners = f"\u0645\u06cc\u200c\u0631 \U0001f469\u200d\U0001f680 \u2764\ufe0f {scotland}"
    script = write_script(tmp_path, ATTACH, f"host.end({winners + '\x1b\u202e\udc80\nwin.'!a}).result()\n")
    with ScriptGame(bind="127.0.0.1") as game:
        ada = game.start("Ada", {"PYTHONUTF8": "1"}, server=script)
        ada.expect("RoomClosed")
        assert ada.status()["prompt"] == f"{winners} win."


def test_a_second_import_of_the_script_gets_advice_that_fits(start):
    start(ATTACH, "import server\n").expect(r"prompt: .* imported a second time.* uvicorn.run\(app\)")


def test_a_script_that_exits_sends_its_last_save_and_its_author_learns_of_end(start):
    script = """
        if not world:
            host.save(["confirmed"]).result()
            host.save(["confirmed", "last"])  # it is not due for another 0.1 s
            sys.exit()
    """
    ada = start(ATTACH, script, SERVE)
    assert ada.ask("next") == ["confirmed", "last", "next"]
    assert ada.output.count("call host.end(") == 1


@needs_fork
def test_a_forked_child_that_exits_does_not_send_the_save_that_it_has_inherited(start):
    script = """
        if not world:
            host.save(["first"]).result()
            host.save(["stale"])
            reader, writer = os.pipe()
            if (child := os.fork()) == 0:
                os.read(reader, 1)
                sys.exit()
            host.save(["latest"]).result()
            os.write(writer, b"x")
            os.waitpid(child, 0)
            os._exit(0)
    """
    assert start(ATTACH, script, SERVE).ask("next") == ["latest", "next"]


def test_a_listener_that_the_main_thread_has_abandoned_leaves_nobody_waiting_and_disturbs_nobody(start):
    script = """
        listener = socket.create_server(host.address)
        if not world:
            threading.Thread(target=answer, args=listener.accept()).start()
            sys.exit()
        serve(listener)
    """
    ada = start(ATTACH, script)
    assert ada.ask("first") == ["first"]
    seated = ada.clients[-1]
    wait_for(lambda: ada.connect().wait_until_closed() or "is not accepting connections" in ada.output)
    ada.expect("server.py has ended its main thread")
    assert seated.ask("second") == ["first", "second"]
    ada.clients.remove(seated)
    seated.close()
    assert ada.ask("third") == ["first", "second", "third"]


@pytest.mark.long
def test_a_server_is_replaced_if_its_main_thread_has_abandoned_a_connection(start):
    script = """
        listener = socket.create_server(host.address)
        if not world:
            host.save(["first"])
            threading.Thread(target=threading.Event().wait).start()
            connection, _ = listener.accept()
            sys.exit()
        serve(listener)
    """
    assert start(ATTACH, script).ask("second") == ["first", "second"]


@pytest.mark.long
def test_a_server_that_serves_from_other_threads_outlives_its_main_thread(start):
    script = """
        def serve_two(listener):
            for _ in range(2):
                threading.Thread(target=answer, args=listener.accept()).start()
            time.sleep(8)  # the third connection waits for longer than one that is abandoned
            answer(*listener.accept())

        def serve_later(listener):
            threading.main_thread().join()
            serve_two(listener)

        listener = socket.create_server(host.address)
        threading.Thread(target=serve_later, args=[listener]).start()
        sys.exit()
    """
    ada = start(ATTACH, script)
    pid = ada.ask("")
    assert ada.connect().ask("") == ada.connect().ask("") == pid
