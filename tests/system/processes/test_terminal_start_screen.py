"""The terminal's start screen waits for a server script, and offers a way back."""

import signal
import sys

from tests.support.readme import write_script_game
from tests.system.support.program import Program


def test_a_player_can_leave_the_wait_for_a_server_or_answer_its_prompt(tmp_path, rooms_folder, relaxed_timing):
    write_script_game(tmp_path)

    def start(*lines):
        program = Program(sys.executable, "-u", "client.py", cwd=tmp_path)
        program.type(*lines)
        return program

    with start("Ada", "") as ada, start("Ben", ada.next_line(r"^Code: (\S+)")[1]) as ben:
        ben.next_line("^Gold: 2$")
        ada.stop(signal.SIGINT)
        ben.next_line("Ben is now the host")
        ben.stop(signal.SIGINT)
    with start("Ada") as ada:
        number = ada.next_line(r"Type (\d) to continue as Ada")[1]
        ada.type(number)
        ada.next_line("Press Ctrl.C to go back")
        ada.send_signal(signal.SIGINT)
        ada.next_line("Canceled")
        ada.type(number)
        ada.next_line("Type /alone")
        ada.type("/alone")
        ada.next_line("^Gold: ")
