"""The `[tls]` table of a cluster file, and the TLS contexts for the HTTP server and its clients."""

import ssl
from dataclasses import dataclass
from pathlib import Path
from typing import NoReturn

import failover

_KEYS = ("certificate", "key", "ca")


@dataclass(frozen=True, slots=True)
class TlsFiles:
    """The paths of the PEM files that secure the HTTP API. Each file is read only by the side that needs it."""

    certificate: Path
    """This machine's certificate, followed by any intermediate certificates."""
    key: Path
    ca: Path | None = None
    """The certificates that clients trust, or None for those of the operating system."""

    @classmethod
    def parse(cls, table: object, folder: Path) -> TlsFiles:
        """Parse the `[tls]` table, resolving relative paths against `folder`. Raises BadSettings."""
        if not isinstance(table, dict) or not {"certificate", "key"} <= table.keys() <= set(_KEYS):
            raise failover.BadSettings("[tls] must be a table with the keys certificate, key and optionally ca")
        for name, path in table.items():
            if not isinstance(path, str) or not path or "\0" in path:
                raise failover.BadSettings(f"tls.{name} must be the path of a PEM file, got {path!r}")
        return cls(**{name: folder / path for name, path in table.items()})

    def table(self) -> dict[str, str]:
        """Return the contents of the `[tls]` table."""
        return {name: str(path) for name in _KEYS if (path := getattr(self, name)) is not None}

    def server_context(self) -> ssl.SSLContext:
        """Load the certificate and its key. Raises BadSettings if either is unusable."""
        _check_readable("certificate", self.certificate)
        _check_readable("key", self.key)

        def refuse_password() -> NoReturn:  # OpenSSL would otherwise prompt on the terminal
            raise failover.BadSettings(f"tls.key {self.key} is encrypted; provide a key without a passphrase")

        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        try:
            context.load_cert_chain(self.certificate, self.key, refuse_password)
        except ssl.SSLError as error:
            raise failover.BadSettings(
                f"tls.certificate {self.certificate} and tls.key {self.key} must be a PEM certificate and its "
                f"private key ({error.reason or 'not PEM'})"
            ) from None
        return context

    def client_context(self) -> ssl.SSLContext:
        """Return a context that verifies a member's certificate. Raises BadSettings if `ca` is unusable."""
        if self.ca is not None:
            _check_readable("ca", self.ca)
        try:
            return ssl.create_default_context(cafile=self.ca)
        except ssl.SSLError:
            raise failover.BadSettings(f"tls.ca {self.ca} must contain a PEM certificate") from None


def _check_readable(name: str, path: Path) -> None:
    """Raise an error that names the file, which the errors from `ssl` do not."""
    try:
        path.open("rb").close()
    except OSError as error:
        raise failover.BadSettings(f"cannot read tls.{name} {path}: {error.strerror}") from None
