"""Tells a player in a few sentences whether friends in other homes can join, and what else to try."""

from failover.doctor.checks import Findings
from failover.doctor.report import Nat, is_double_nat, nat_of
from failover.net.lan.lan_sockets import ALLOW_LAN
from failover.net.port_mapping.protocol import Mapping, NoPublicAddress

_CANNOT_HOST = "You probably cannot host friends in other homes"
_FIREWALL = "If they cannot join, allow the game through this computer's firewall."
_VPN = "use one VPN, such as Tailscale, and join with the ticket"
_JOIN_INSTEAD = f"You can still join a friend who passes this check. Or you can all {_VPN}."


def verdict(findings: Findings, turn_on: str) -> list[str]:
    """Return one paragraph for each topic.

    Args:
        turn_on: How the player turns on port mapping, as in "turn on this switch", or "" if that is not needed.
    """
    if findings.is_port_taken:
        return [f"Another program uses the game's port, {findings.port}. Close it, and check again."]
    if findings.is_lan_denied:  # the router is on the LAN too, so the other results are unreliable
        return [f"To play on this network, {ALLOW_LAN}. Then check again."]
    if findings.socket_problem:
        return [
            "This computer is offline, or its firewall blocks the game. Connect to a network, allow the game "
            "through the firewall, and check again."
        ]
    paragraphs = [_other_homes(findings, turn_on), _this_network(findings)]
    if isinstance(findings.mapping, Mapping) and not findings.is_mapping_removed:
        seconds = findings.mapping.lease_s
        paragraphs.append(f"The router has not confirmed closing the port, which expires in {seconds} seconds.")
    return paragraphs


def _other_homes(findings: Findings, turn_on: str) -> str:
    if any(not probe.problem for probe in findings.relays.values()):
        return "You can host friends in other homes, through the game's relay. Send them the code."
    text = _without_relay(findings, turn_on)
    return f"The game's relay is not available. {text}" if findings.relays else text


def _without_relay(findings: Findings, turn_on: str) -> str:
    mapping = findings.mapping
    if nat_of(findings) is Nat.NONE:
        return f"You can host friends in other homes. Send them the ticket. {_FIREWALL}"
    if mapping is None:
        return f"{_CANNOT_HOST}, because this game opens no port in the router. You can all {_VPN}."
    if is_double_nat(findings) or isinstance(mapping, NoPublicAddress):
        cause = "it is behind another router, or shares its address with other customers"
        if not is_double_nat(findings):
            cause = f"it is offline, or {cause}"
        return f"You cannot host friends in other homes through this router, because {cause}. {_JOIN_INSTEAD}"
    if isinstance(mapping, Mapping):
        steps = f"To do that, {turn_on}, host a game," if turn_on else "Host a game,"
        return f"You can host friends in other homes. {steps} and send them the ticket. {_FIREWALL}"
    remedy = f" If you can, {mapping.remedy}, and check again." if mapping.remedy else ""
    return f"{_CANNOT_HOST}, because the router did not open a port.{remedy} {_JOIN_INSTEAD}"


def _this_network(findings: Findings) -> str:
    if findings.lan_problem:
        return (
            "Codes do not work on this network, so send friends here the ticket. To fix that, allow the game "
            "through this computer's firewall, and turn off any VPN."
        )
    return "Friends on this network can join with the code."
