"""Does a process's one-time work ahead of time: the deferred imports, and compiling the message codecs."""

import importlib
from contextlib import suppress

import trio

from failover.encoding import compiler
from failover.messages import WIRE
from failover.net.crypto import noise
from failover.state.log_records import ACTIONS, RECORDS, REQUESTED_ACTIONS
from failover.util.trio_tools import ki_protected

OPENING_IMPORTS = (
    "urllib.request",  # `Path.as_uri` imports it when the storage file is opened
    "failover.net.lan.short_code_server",
    "failover.net.lan.short_code_client",
)
"""The slow modules that creating or joining a game imports. With spake2, they take about 50 ms."""


@ki_protected
async def warm_up() -> None:
    """Import a module and compile the message codecs ahead of time, so that they never delay a failover.

    This work runs in the background after startup, to keep startup fast. The import takes a few milliseconds, and
    compiling each message class takes about one millisecond. The function yields to other tasks between classes.
    """
    importlib.import_module("failover.node.status")
    for codec in (WIRE, RECORDS, ACTIONS, REQUESTED_ACTIONS):
        for kind, cls in codec.kinds.items():
            await trio.lowlevel.checkpoint()
            compiler.encoder_of(cls, kind)
            compiler.decoder_of(cls)


async def warm_up_before_opening() -> None:
    """Do all of that work now, for a program that is waiting for the player. This blocks the caller's loop."""
    for name in OPENING_IMPORTS:
        with suppress(ImportError):  # the member reports that if it needs the module
            importlib.import_module(name)
        await trio.lowlevel.checkpoint()
    noise.public_key(bytes(noise.KEY_SIZE))  # cryptography imports its backend on the first use
    await warm_up()
