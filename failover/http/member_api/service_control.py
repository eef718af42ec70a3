"""`ServiceControl`: the API's only link to the command that `failover run` supervises."""

from collections.abc import Iterable
from typing import Protocol

from prometheus_client.core import Metric

import failover


class ServiceControl(Protocol):
    """Reports on a service's command and controls it. The service's `Coordinator` implements this protocol."""

    is_ready: bool
    """Whether this computer has caught up and holds its share of the votes, so that another may restart."""

    def state_if_down(self) -> str | None:
        """Return None if the service is up, and otherwise the state of this computer's command."""

    def assess(self, status: failover.Status) -> object:
        """Return the dataclass that `GET /status` shows as `service`."""

    def report_of(self, member: failover.MemberId) -> object:
        """Return the dataclass that `GET /status` shows as a member's `command`, or None if it is unknown."""

    def down_s(self, member: failover.MemberId) -> float:
        """Return how long `member` has been disconnected, in seconds."""

    def metrics(self, status: failover.Status) -> Iterable[Metric]:
        """Return the metrics that the service adds to `GET /metrics`."""

    async def hand_over(self, to: failover.MemberId | None) -> None:
        """Have the host stop its command, and then transfer the host role."""

    async def restart(self) -> None:
        """Have the host restart its command."""

    async def prepare_removal(self, member: failover.MemberId) -> None:
        """If `member` runs the command, have it stop the command, and wait until the command has exited."""
