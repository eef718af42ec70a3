"""The data that the screens show besides the game: settings, saved and listed games, results and labels."""
