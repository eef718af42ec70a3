"""The sample of docs/hosting/reconnecting-client.md, exactly as printed, with the README's server."""

from tests.support.readme import GOLD_SERVER, blocks
from tests.support.waiting import DEADLINE_S
from tests.system.ui.support.ready_made import ScreensWindow

(CLIENT,) = blocks("docs/hosting/reconnecting-client.md")
GOLD = (255, 215, 0)


def count_coins(window):
    pixels = window.pixels()
    return sum(pixels.at(x, 580) == GOLD for x in range(20, 800, 40))


def dig(window):
    """Click until there is another coin, because the client drops a click while it reconnects."""
    before = count_coins(window)
    window.display.run("xdotool", "windowactivate", window.id)

    def has_dug():
        window.click_at(30, 400)
        return count_coins(window) > before

    window.wait(has_dug, "another coin")


def test_the_pygame_client_reconnects_and_digs_on_when_the_host_is_killed(display, tmp_path, relaxed_timing):
    (tmp_path / "server.py").write_text(GOLD_SERVER, encoding="utf-8")
    (tmp_path / "client.py").write_text(CLIENT, encoding="utf-8")
    with ScreensWindow(display, tmp_path / "Ada", tmp_path / "client.py") as ada:
        code = ada.host("Ada")
        with ScreensWindow(display, tmp_path / "Ben", tmp_path / "client.py") as ben:
            ben.join("Ben", code)
            dig(ben)
            dig(ben)
            ada.kill()
            ben.shows("Host: Ben")
            dig(ben)
            ben.screenshot(tmp_path / "migrated.png")
            assert ben.close() == 0
            assert "Traceback" not in ben.process.output


def test_the_overlay_and_the_start_screen_lead_through_a_rematch(display, tmp_path, relaxed_timing):
    confirmed = "    reply.result()"
    assert GOLD_SERVER.count(confirmed) == 1
    ending = f'    if gold >= 3:\n        host.end(f"{{player.name}} wins.", rematch=True)\n{confirmed}'
    (tmp_path / "server.py").write_text(GOLD_SERVER.replace(confirmed, ending), encoding="utf-8")
    (tmp_path / "client.py").write_text(CLIENT, encoding="utf-8")
    with ScreensWindow(display, tmp_path / "Ada", tmp_path / "client.py") as ada:
        code = ada.host("Ada")
        ada.wait(lambda: ada.click_at(30, 400) or "Ada wins. Play again Quit" in ada.text, "the result")
        ada.click("Play again")
        ada.shows("Lobby")
        with ScreensWindow(display, tmp_path / "Ben", tmp_path / "client.py") as ben:
            ben.enter_name("Ben")
            ben.keys("Return")
            ben.type(code)
            ben.keys("Return")
            ben.shows("In the lobby: Ada, Ben. .* Waiting for Ada to start the match")
            ada.start_match()
            ada.wait(lambda: count_coins(ada) < 3, "the new world")
            ben.shows("Host: ")
            display.run("xdotool", "windowactivate", ben.id)
            ben.wait(lambda: ben.click_at(30, 400) or "Ben wins." in ben.text, "the result")
            ben.click("Quit")
            assert ben.process.wait(DEADLINE_S) == 0
            assert "Traceback" not in ada.process.output + ben.process.output
