"""Imitates a backup program."""


def back_up(save):
    """Return a function that restores the files in place, so that only a peer can detect the backup."""
    files = {each: each.read_bytes() for each in save.path.parent.glob(f"{save.path.stem}.*")}

    def restore():
        for file, data in files.items():
            file.write_bytes(data)

    return restore
