"""Finds out in advance whether this computer could serve: whether its standby starts, and can load the world."""

from contextlib import suppress

import trio

from failover import WrongVersion
from failover.hosting.children.command import Command
from failover.hosting.player.phases import START_TIMEOUT_S, Life, Phase
from failover.hosting.player.process import ScriptProcess
from failover.rooms.own_server import Ability, ServerLink, Status
from failover.util.trio_tools import ki_protected
from failover.worlds import NO_WORLD, Loss, SavedWorld, WorldCodec, unseal_untrusted
from failover.worlds.annotated.conversion import Mismatch

CHECK_TIMEOUT_S = 60.0
CHECK_SHARE = 0.05
"""The share of its time for which a standby with other classes than the server's may be loading the world."""


@ki_protected
class Readiness:
    """Outlives the script's processes. Each method takes the latest one."""

    def __init__(self, life: Life, command: Command, codec: WorldCodec) -> None:
        self.failure = ""
        """Why the latest process that failed did so."""
        self.printed_failure = 0
        """See `Setting.printed_failure`."""
        self._life = life
        self._command = command
        self._codec = codec
        self._is_in_doubt = False
        """Whether the script has retired, and no process has reached `attach` since."""
        self._opened_with: SavedWorld | None = None
        """The saved world with which the game was opened, without its data."""
        self._checked: tuple[ScriptProcess, bytes] | None = None

    def on_failure(self, failure: str, digest: int) -> None:
        """Record a failure, after `Life.on_failure`."""
        self.failure = failure
        self.printed_failure = digest
        self._is_in_doubt |= self._life.phase is Phase.RETIRED

    def status(self, process: ScriptProcess) -> Status | None:
        """Return the failure to report to the other players, if any."""
        phase = self._life.phase
        if phase not in (Phase.RETIRED, Phase.ABSENT, Phase.LAUNCHING):
            self._is_in_doubt = False
        if self._is_in_doubt:
            return Status(Ability.FAILED if self._life.has_given_up else Ability.DOUBTFUL, self.failure)
        if self._life.is_late:
            return Status(
                Ability.DOUBTFUL, f"{self._command.name} has not started within {START_TIMEOUT_S:.0f} seconds"
            )
        if phase is Phase.STANDBY and process.misfit:
            problem = process.misfit.partition(". ")[0].partition("; ")[0]  # the rest advises the author
            return Status(Ability.DOUBTFUL, f"{self._command.name} cannot load the world. {problem}")
        return None

    def retry_if_edited(self, process: ScriptProcess, *, is_between_matches: bool) -> bool:
        """Like `retry`, but only if the source has changed. Between matches, a working standby is replaced too."""
        is_replaceable = is_between_matches or self._has_failed(process)
        return is_replaceable and self._command.read_stamps() != process.stamps and self._discard(process)

    def retry(self, process: ScriptProcess) -> bool:
        """Discard a process that has failed or is late, and return whether that is so."""
        return self._has_failed(process) and self._discard(process)

    def _discard(self, process: ScriptProcess) -> bool:
        if not self._life.retry():
            return False
        process.kill()
        self.printed_failure = 0
        return True

    def _has_failed(self, process: ScriptProcess) -> bool:
        return self._life.phase is Phase.RETIRED or self._life.is_late or bool(process.misfit)

    async def check_world(self, process: ScriptProcess, link: ServerLink) -> None:
        """Update a standby's `misfit`. A class that it lacks can enter the world at any time."""
        world = link.world or NO_WORLD
        if self._life.phase is not Phase.STANDBY or process.attached is None or (process, world) == self._checked:
            return
        self._checked = process, world
        with suppress(Mismatch):  # the host has yet to seal the world of a game that had no script
            saved = unseal_untrusted(world)
            if saved is None or (saved.shape, saved.version) == (process.attached.shape, self._version):
                process.misfit = ""
                return
            began = trio.current_time()
            is_from_peer = self.reads_as_peer(process, link)
            await process.check(world, is_from_peer=is_from_peer, is_droppable=link.is_droppable)
            await trio.sleep((trio.current_time() - began) / CHECK_SHARE)

    async def check_saved(
        self, process: ScriptProcess, saved: SavedWorld, *, may_predate_constants: bool
    ) -> Loss | None:
        """See `OwnServer`. Opening raises the room's version, so an older world must pass the script's check."""
        sealed = self._codec.restore(saved).state
        self._remember_opened(sealed, is_from_peer=saved.is_from_peer)
        is_older = saved.version < self._version
        with trio.move_on_after(CHECK_TIMEOUT_S):
            if is_older:
                await process.wait_until_attached()
            if process.attached and not process.is_over:
                if may_predate_constants:
                    # A world from before the edit has passed this check once, so one that fails it is a peer's.
                    await process.check(sealed, is_from_peer=False, is_droppable=True)
                    if not process.misfit and not process.is_over:
                        self._remember_opened(sealed, is_from_peer=False)
                        return process.loss
                await process.check(sealed, is_from_peer=saved.is_from_peer, is_droppable=True)
                if misfit := process.misfit:
                    process.misfit = ""  # the running game, which may be joined instead, has another world
                    raise WrongVersion(misfit)
                if not process.is_over:
                    return process.loss
        if is_older:
            problem = self.failure or f"{self._command.name} has not done so in {CHECK_TIMEOUT_S:.0f} seconds"
            raise WrongVersion(
                f"The server must convert the saved game from version {saved.version}, but {problem}. The saved "
                "game is unchanged."
            )
        return None

    def _remember_opened(self, sealed: bytes, *, is_from_peer: bool) -> None:
        with suppress(Mismatch):
            inner = unseal_untrusted(sealed, is_from_peer=is_from_peer)
            self._opened_with = inner and inner._replace(data=b"")

    def is_from_peer(self, link: ServerLink) -> bool:
        """See `OwnServer`. This is for the script as it was when the game opened."""
        room = link.published
        with suppress(Mismatch):  # loading reports this
            if saved := unseal_untrusted(room.game):
                opened = None if link.is_saved_again else self._opened_with
                if opened is not None and (opened.shape, opened.version) == (saved.shape, saved.version):
                    return opened.is_from_peer
                is_edited = bool(room.constants) and room.constants == self._codec.constants_digest.encode()
                return saved.version == self._version and not is_edited
        return True

    def reads_as_peer(self, process: ScriptProcess, link: ServerLink) -> bool:
        """Like `is_from_peer`, for a process that may have been launched after an edit."""
        is_unedited = self._codec.constants_digest in ("", process.constants_digest)
        return is_unedited and self.is_from_peer(link)

    @property
    def _version(self) -> int:
        return self._codec.model.version
