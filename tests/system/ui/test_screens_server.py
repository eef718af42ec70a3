"""The start screen of a game with a server script, whose client cannot cope without a server."""

from tests.support.readme import write_script_game
from tests.system.ui.support.ready_made import ScreensWindow

CLIENT = """
import socket, uuid
import pygame
from failover.ui.pygame import Overlay, start_screen

with start_screen("org.example.mine", server="server.py") as hosting:
    with socket.create_connection(hosting.address) as connection:
        connection.sendall(f"{uuid.uuid4()}\\n".encode())
        print("Gold:", int(connection.recv(100)), flush=True)
    overlay = Overlay(hosting)
    while True:
        overlay.filter()
        hosting.poll(0.03)
        overlay.draw()
        print("Survives:", hosting.survives_crash, flush=True)
"""


def test_a_player_who_continues_first_answers_the_pause_before_the_client_connects(
    display, tmp_path, relaxed_timing
):
    write_script_game(tmp_path)
    (tmp_path / "client.py").write_text(CLIENT, encoding="utf-8")

    def start(name):
        return ScreensWindow(display, tmp_path / name, tmp_path / "client.py")

    with start("Ada") as ada:
        code = ada.host("Ada")
        with start("Ben") as ben:
            ben.join("Ben", code)
            ada.process.next_line("Survives: True")
            ben.process.next_line("Survives: True")
            ben.lose_power()
    with start("Ada") as ada:
        ada.click("Continue with Ben")
        ada.shows("waiting for Ben")
        ada.click("Back")
        ada.click("Continue with Ben")
        ada.click("Continue alone")
        ada.process.expect("Gold: 2")
