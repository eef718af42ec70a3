"""The game's screens and dialogs: menu, lobby, board, results and replays."""
