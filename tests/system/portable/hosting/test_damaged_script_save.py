"""A player whose save is damaged returns to a full game with a server script, and is the same player to it."""

import pytest

from failover.hosting import saved_games
from tests.system.support.inline_script import ATTACH, write_script
from tests.system.support.script_game import ScriptGame, wait_until_hosting

IDENTIFY = """
def identify(connection, address):
    with connection, connection.makefile("rw") as stream:
        for line in stream:
            host.save(world).result()
            print(json.dumps(host.player_at(address).id), file=stream, flush=True)

serve(socket.create_server(host.address), identify)
"""


@pytest.mark.usefixtures("relaxed_timing")
def test_the_player_keeps_the_id_under_which_the_server_has_stored_their_data(tmp_path, rooms_folder):
    with ScriptGame(bind="127.0.0.1", max_players=2, server=write_script(tmp_path, ATTACH, IDENTIFY)) as game:
        ada, ben = game.start("Ada"), game.start("Ben")
        wait_until_hosting(ada, ben)
        player_id = ben.ask("who")
        assert ben.finish() == 0
        (save,) = [each for each in saved_games("org.example.script") if each.name == "Ben"]
        save.path.write_bytes(b"damaged" * 1000)

        ben = game.start("Ben")
        assert ben.ask("who") == ben.status()["id"] == player_id
        wait_until_hosting(ada, ben)
        ada.kill()
        assert ben.ask("who") == player_id
