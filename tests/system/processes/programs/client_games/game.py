"""The game for client_checks.py, with the asyncio client."""

import asyncio
import os

from failover_client import SidecarError, SidecarGame


async def play(game):
    try:
        await game.start(*os.environ["OPTIONS"].split(), program=[os.environ["SIDECAR"]])
        await game.request(1)
        print("outcome: played")
    except SidecarError as error:
        print("outcome:", error.error)
    except asyncio.CancelledError:
        print("outcome: abandoned")


async def main():
    game = SidecarGame()
    playing = asyncio.create_task(play(game))
    while "close" not in os.listdir():  # noqa: ASYNC110 - another process creates the file
        await asyncio.sleep(0.001)
    if os.environ.get("ABANDON"):
        playing.cancel()
    else:
        await game.close()
    await asyncio.Event().wait()


asyncio.run(main())
