"""Reads and writes the cluster file, the TOML configuration that all computers of a service share.

The file is copied unchanged to every computer.
"""

import base64
import tomllib
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import tomli_w

import failover
from failover.http.member_api.auth import check_token
from failover.service.tls import TlsFiles
from failover.util.portability import decode_text

SIZE_MAX = 64 * 1024
SECRET_SIZE = 32
ENV_PREFIX = "FAILOVER_"
_KNOWN_KEYS = {"name", "members", "size", "secret", "token", "settings", "tls"}


def service_settings() -> failover.Settings:
    """Return the default settings for a service, which tolerate a one-second stall without a failover.

    The election timeout is 1.7 s, so the other members wait that long for an unresponsive host.

    The host's lease is the period during which no other member can become the host. It lasts 1.35 s from the last
    acknowledged heartbeat. If the lease is about to expire, the host stops the service's process.
    """
    steady = failover.Settings.steady()
    timing = replace(steady.timing, heartbeat_s=0.1, promise_s=1.7, promise_ceiling_first_s=1.7)
    return replace(steady, timing=timing)


@dataclass(frozen=True, slots=True)
class ClusterFile:
    """The contents of a cluster file: the configuration that all computers of a service share."""

    name: str
    group: failover.Group
    token: str = field(repr=False)
    """The bearer token that authorizes HTTP requests."""
    settings: failover.Settings
    tls: TlsFiles | None = None
    """The files that secure the HTTP API, or None for plain HTTP."""

    def __post_init__(self) -> None:
        """Raise BadSettings for values that are well-formed but cannot work."""
        addresses = self.group.addresses
        if repeated := [each for each in addresses if addresses.count(each) > 1]:
            raise failover.BadSettings(f"members lists {repeated[0]} more than once; list each address once")
        if self.group.size == 1 and len(addresses) > 1:
            raise failover.BadSettings(
                f"a size of 1 would let each of the {len(addresses)} members form a cluster of its own; "
                "leave the size out"
            )
        try:
            check_token(self.token)
        except failover.UsageError as error:
            raise failover.BadSettings(str(error)) from None

    @classmethod
    def parse(cls, raw: bytes, environment: Mapping[str, str], folder: Path = Path()) -> ClusterFile:
        """Parse a cluster file, in any encoding that `decode_text` accepts.

        Environment variables such as `FAILOVER_HEARTBEAT_S=0.5` override the settings in the file. Relative paths
        in the file are resolved against `folder`.

        Raises:
            BadSettings: The file or an environment variable is invalid.
            BadAddress: A member's address is invalid.
        """
        try:
            values = tomllib.loads(decode_text(raw))
        except (ValueError, RecursionError) as error:
            raise failover.BadSettings(f"invalid cluster file: {error}") from None
        if unknown := sorted(values.keys() - _KNOWN_KEYS):
            raise failover.BadSettings(
                f"unknown keys in the cluster file: {', '.join(unknown)}; "
                f"valid keys are {', '.join(sorted(_KNOWN_KEYS))}"
            )
        name, members, secret, token = (values.get(each) for each in ("name", "members", "secret", "token"))
        size, settings = values.get("size", 0), values.get("settings", {})
        if not isinstance(members, list) or not all(isinstance(each, str) for each in members):
            raise failover.BadSettings('members must be a list, such as ["10.0.0.1:7700", "10.0.0.2:7700"]')
        if not (isinstance(name, str) and isinstance(secret, str) and isinstance(token, str)):
            raise failover.BadSettings(
                "name, secret and token must be strings; create the file with `failover init`"
            )
        if type(size) is not int or not isinstance(settings, dict):
            raise failover.BadSettings("size must be an integer, and [settings] must be a table")
        try:
            group = failover.Group(addresses=tuple(members), secret=_decode_secret(secret), size=size)
        except failover.BadAddress:
            raise
        except failover.UsageError as error:
            raise failover.BadSettings(str(error)) from None
        tls = TlsFiles.parse(values["tls"], folder) if "tls" in values else None
        return cls(name, group, token, _settings(settings, environment), tls)

    def text(self) -> str:
        """Return the contents of the cluster file as TOML."""
        name_and_members = tomli_w.dumps({"name": self.name, "members": self.group.addresses})
        size = (
            f"size = {self.group.size}   # number of machines that the names above resolve to\n"
            if self.group.size
            else ""
        )
        secret = base64.b32encode(self.group.secret).decode().rstrip("=").lower()
        tls = "" if self.tls is None else "\n" + tomli_w.dumps({"tls": self.tls.table()})
        return (
            "# Copy this file unchanged to every machine. Keep it secret: it grants full access to the cluster.\n"
            f"{name_and_members}{size}"
            f'secret = "{secret}"\n'
            f'token = "{self.token}"   # bearer token for the HTTP API\n'
            f"{tls}\n[settings]\n# request_timeout_s = 10.0\n"
        )


def _decode_secret(secret: str) -> bytes:
    letters = "".join(secret.split()).upper()
    try:
        return base64.b32decode(letters + "=" * (-len(letters) % 8))
    except ValueError:
        raise failover.BadSettings("the secret is not valid base32; copy the whole cluster file again") from None


def _settings(table: Mapping[str, Any], environment: Mapping[str, str]) -> failover.Settings:
    """Return the effective settings for a service.

    The file's `[settings]` table overrides the service defaults, and environment variables override both.
    """
    if table.get("survivor_continues"):
        raise failover.BadSettings(
            "survivor_continues is for games; a service always needs a majority, so remove it"
        )
    values = tomllib.loads(service_settings().to_toml())
    for name, value in table.items():
        is_table = isinstance(values.get(name), dict)
        if is_table and not isinstance(value, dict):
            raise failover.BadSettings(f"{name} must be a table; put its keys under the heading [settings.{name}]")
        values[name] = values[name] | value if is_table else value
    for each in (values, values["timing"]):
        for name, before in list(each.items()):
            text = environment.get(f"{ENV_PREFIX}{name.upper()}")
            if text is not None and not isinstance(before, dict):
                each[name] = _parse_variable(name, text, before)
    return failover.Settings.from_toml(tomli_w.dumps(values))


def _parse_variable(name: str, text: str, current: object) -> object:
    if isinstance(current, str):
        return text
    try:
        value = tomllib.loads(f"value = {text.strip().lower()}")["value"]
    except ValueError:
        kinds: dict[type, str] = {bool: "true or false", int: "an integer"}
        kind = kinds.get(type(current), "a number")
        raise failover.BadSettings(f"{ENV_PREFIX}{name.upper()} must be {kind}, got {text[:40]!r}") from None
    return float(value) if type(current) is float and type(value) is int else value
