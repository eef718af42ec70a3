"""Runs nginx with TLS in front of some laptops, with the configuration that the manual gives."""

import datetime
import re
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from tests.support.paths import ROOT
from tests.support.waiting import wait_for
from tests.system.network.support.namespaces import inside

MANUAL = ROOT / "docs/rooms/phones-online.md"
CERTIFICATE = "party.pem"
_KEY = "party.key"
_TEMPORARY_KINDS = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")


def _write_certificate(folder: Path, names: Sequence[str]) -> None:
    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, names[0])])
    now = datetime.datetime.now(datetime.UTC)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - datetime.timedelta(days=1))
        .not_valid_after(now + datetime.timedelta(days=1))
        .add_extension(x509.SubjectAlternativeName([x509.DNSName(name) for name in names]), critical=False)
        .sign(key, hashes.SHA256())
    )
    pem = serialization.Encoding.PEM
    (folder / CERTIFICATE).write_bytes(certificate.public_bytes(pem))
    (folder / _KEY).write_bytes(
        key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    )


def _site(folder: Path, name: str, laptops: Sequence[str]) -> str:
    """Return the manual's sample for one host name, with the IP addresses of one or two laptops."""
    (text,) = re.findall(r"```nginx\n(.*?)```", MANUAL.read_text(encoding="utf-8"), re.DOTALL)
    first, second = re.findall(r"server ([\d.]+):8350", text)
    if len(laptops) == 1:
        text = re.sub(rf".*server {second}:.*\n", "", text)
    text = text.replace(first, laptops[0]).replace(second, laptops[-1])
    text = text.replace("party.example.org", name).replace("/etc/ssl", str(folder))
    return re.sub(r"\b(laptops|guests)\b", rf"\1-of-{name}", text)


@contextmanager
def run_nginx(namespace: str, folder: Path, sites: Mapping[str, Sequence[str]]) -> Iterator[None]:
    """Serve each host name in `sites` from its laptops. `folder` gets the certificate and the logs."""
    _write_certificate(folder, list(sites))
    lines = [
        "daemon off;",
        "master_process off;",  # so that no worker can outlive the test, or lack access to the folder
        f"pid {folder}/nginx.pid;",
        "events {}",
        "http {",
        f"access_log {folder}/access.log;",
        *(f"{kind}_temp_path {folder}/{kind};" for kind in _TEMPORARY_KINDS),
        *(_site(folder, name, laptops) for name, laptops in sites.items()),
        "}",
    ]
    (folder / "nginx.conf").write_text("\n".join(lines))
    log = folder / "error.log"
    with subprocess.Popen([*inside(namespace), "nginx", "-e", log, "-c", folder / "nginx.conf"]) as process:
        try:
            # nginx writes this file after it has opened its ports.
            wait_for(lambda: (folder / "nginx.pid").exists() or process.poll() is not None, "nginx to start")
            assert process.poll() is None, log.read_text()
            yield
        finally:
            process.kill()
