"""Decides which relay a member uses, and remembers it in the storage.

All members of a cluster must use the same relay. The creator chooses one, tickets include it, and each member's
storage keeps it. A member's own `relay` argument therefore counts only if neither of those names a relay.
"""

from collections.abc import Mapping, Sequence

from failover.errors import UsageError
from failover.ids import immutable
from failover.net import host_names
from failover.net.named_transport import NamedTransport
from failover.net.relay import names
from failover.net.relay.names import ACCESS_KEY_SIZE, RelayName
from failover.net.sockets import Transport
from failover.net.tickets import Ticket
from failover.node.discovery.relay_lookup import first_responding
from failover.node.runtime.surroundings import Surroundings
from failover.storage.contract import Storage

NOTE_RELAY = "relay"
"""The key of the metadata record that stores the cluster's relay: the access key, then `HOST:PORT` in ASCII."""


@immutable
class RelayOptions:
    """The parsed `relay` argument of `open_member`."""

    named: tuple[RelayName, ...] = ()
    is_off: bool = False
    """Whether the member must not contact any relay, not even one that a ticket names."""

    @classmethod
    def parse(
        cls, relay: str | Sequence[str] | None, transport: Transport | None, environ: Mapping[str, str]
    ) -> RelayOptions:
        """Parse the argument. None selects the relays in `environ`, unless there is a custom transport.

        Raises BadAddress for an invalid name, and UsageError if the transport cannot reach a relay.
        """
        if relay is None:
            named = names.from_environment(environ) if transport is None else ()
            return cls(named, is_off=isinstance(transport, NamedTransport))
        named = names.parse_list(relay)
        if named and isinstance(transport, NamedTransport):
            raise UsageError("a relay cannot be reached through a NamedTransport; omit the relay argument")
        return cls(named, is_off=not named)


async def choose_relay(
    options: RelayOptions,
    ticket: Ticket | None,
    storage: Storage,
    transport: Transport,
    surroundings: Surroundings,
) -> tuple[RelayName | None, bool]:
    """Return the relay to use, or None, and whether to store the choice once the member has started."""
    if options.is_off:
        return None, False
    own = {each.host: each for each in options.named}
    if ticket is not None and ticket.relay is not None and storage.get_note(NOTE_RELAY) is None:
        return own.get(ticket.relay.host, ticket.relay), True
    stored = _stored_relay(storage)
    if stored is not None and stored.host in own:
        return own[stored.host], True  # the access key may have changed
    # If the cluster's relay is gone for good, all members must fall back to the same one, so rank by cluster. The
    # fallback is not stored, because the cluster's relay may only be restarting.
    identity = storage.identity()
    others = names.ranked(options.named, identity.cluster if identity else surroundings.entropy(8)) if own else []
    known = [each for each in (stored, ticket.relay if ticket else None) if each is not None]
    candidates = list(dict.fromkeys((*known, *others)))
    if not candidates:
        return None, False
    chosen = await first_responding(candidates, transport, surroundings)
    return chosen, stored is None or chosen in known


def store_relay(storage: Storage, relay: RelayName) -> None:
    """Remember the cluster's relay for the next start."""
    note = relay.access_key + str(relay).encode()
    if storage.get_note(NOTE_RELAY) != note:
        storage.set_note(NOTE_RELAY, note)


def _stored_relay(storage: Storage) -> RelayName | None:
    note = storage.get_note(NOTE_RELAY) or b""
    host = host_names.parse_claimed(note[ACCESS_KEY_SIZE:].decode(errors="replace"))
    return RelayName(host, note[:ACCESS_KEY_SIZE]) if host is not None else None
