"""Independent HTTP clients work against a real member, over plain HTTP and over TLS."""

import json
import re
import shutil
import socket
import ssl
import subprocess
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path

import httpx
import pytest
from click.testing import CliRunner
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from failover.cli.main import main
from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.processes.support.service_cluster import FAILOVER, Office
from tests.system.support.ports import free_ports

pytestmark = pytest.mark.xdist_group("http clients")  # one process, so that `url` starts its member only once

JAVA_CLIENT = """
import java.net.URI;
import java.net.http.*;

public class Client {
    public static void main(String[] arguments) throws Exception {
        var client = HttpClient.newHttpClient();
        var request = HttpRequest.newBuilder(URI.create(arguments[0]));
        var text = HttpResponse.BodyHandlers.ofString();
        var put = client.send(request.PUT(HttpRequest.BodyPublishers.ofString("blue")).build(), text);
        System.out.print(put.statusCode() + " " + client.send(request.GET().build(), text).body());
    }
}
"""


@contextmanager
def killed_at_exit(office: Office):
    try:
        yield office
    finally:
        for process in office.running.values():
            process.kill()
            process.wait()


@pytest.fixture(scope="module")
def url(tmp_path_factory):
    """The URL of a cluster of one machine."""
    with killed_at_exit(Office(tmp_path_factory.mktemp("plain"))) as office:
        Path(office.file).unlink()
        office.do("init", office.file, "--members", f"127.0.0.1:{office.ports['ann']}")
        office.start("ann")
        wait_for(lambda: (office.status("ann") or {}).get("host"), "ann to become the host")
        yield f"http://127.0.0.1:{office.ports['ann'] + 1}"


def output_of(*command: object) -> str:
    return subprocess.check_output([str(part) for part in command], text=True, timeout=DEADLINE_S)


def test_curl_stores_a_value_while_offering_http_2(url, require):
    require(shutil.which("curl") is not None, "needs Debian's curl")
    curl = ("curl", "--silent", "--fail", "--noproxy", "*", "--http2", f"{url}/kv/curl")
    output_of(*curl, "-X", "PUT", "-d", "blue")
    assert output_of(*curl) == "blue"


def test_the_curl_examples_in_the_reference_work(url, require):
    require(shutil.which("curl") is not None, "needs Debian's curl")
    page = (ROOT / "docs" / "services" / "http-api.md").read_text(encoding="utf-8")
    script = "".join(re.findall(r"```sh\n(.*?)```", page, re.DOTALL)).replace("http://127.0.0.1:7701", url)
    output = output_of("sh", "-ec", script.replace("curl ", "curl --silent --fail --noproxy '*' "))
    assert "blue" in output and json.loads(output[output.rindex("{") :]) == json.loads(script.rpartition("# ")[2])


def test_the_monitor_reports_a_port_that_is_in_use_in_one_line(tmp_path):
    file = str(tmp_path / "office.toml")
    CliRunner().invoke(main, ["init", file, "--members", "127.0.0.1:7700"])
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = str(taken.getsockname()[1])
        result = CliRunner().invoke(main, ["monitor", file, "--port", port])
    assert result.exit_code == 1 and port in result.stderr and result.stderr.count("\n") == 1


def test_the_default_java_client_stores_a_value(url, require, tmp_path):
    require(shutil.which("javac") is not None, "needs Debian's default-jdk-headless")
    (tmp_path / "Client.java").write_text(JAVA_CLIENT)
    assert output_of("java", "-XX:TieredStopAtLevel=1", tmp_path / "Client.java", f"{url}/kv/java") == "204 blue"


def test_httpx_writes_conditionally_and_watches(url):
    with httpx.Client(base_url=url, timeout=DEADLINE_S, trust_env=False) as client:
        etag = client.put("/kv/httpx", content=iter([b"re", b"d"])).headers["etag"]
        assert client.get("/kv/httpx", headers={"if-none-match": etag}).status_code == 304
        with client.stream("GET", "/kv?watch&prefix=httpx") as watch:
            entries = (json.loads(line[6:]) for line in watch.iter_lines() if line.startswith('data: {"key"'))
            assert next(entries)["value"] == "red"
            for status in (204, 412):
                assert client.put("/kv/httpx", content="blue", headers={"if-match": etag}).status_code == status
            assert next(entries)["value"] == "blue"


def write_certificate(certificate_path: Path, key_path: Path) -> None:
    """Write a self-signed certificate for 127.0.0.1, and its key."""
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    name = x509.Name.from_rfc4514_string("CN=office")
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), 1, now - timedelta(1), now + timedelta(1))
        .add_extension(x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))]), critical=False)
        .sign(key, hashes.SHA256())
    )
    pem = serialization.Encoding.PEM
    certificate_path.write_bytes(certificate.public_bytes(pem))
    key_path.write_bytes(key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()))


def status_of(client: httpx.Client, url: str) -> int | None:
    try:
        return client.get(url).status_code
    except httpx.TransportError:
        return None


def test_tls_and_the_read_only_token_work_with_the_server_the_commands_and_the_monitor(tmp_path):
    office = Office(tmp_path)
    write_certificate(tmp_path / "machine.pem", tmp_path / "machine.key")
    without_ca = Path(office.file).read_text() + '[tls]\ncertificate = "machine.pem"\nkey = "machine.key"\n'
    Path(office.file).write_text(without_ca + 'ca = "machine.pem"\n')
    address = f"127.0.0.1:{office.ports['ann'] + 1}"
    reader = httpx.Client(
        base_url=f"https://{address}",
        headers={"authorization": f"Bearer {office.do('read-token', office.file).strip()}"},
        verify=ssl.create_default_context(cafile=tmp_path / "machine.pem"),
        timeout=DEADLINE_S,
        trust_env=False,
    )
    with killed_at_exit(office), reader:
        office.start("ann")
        wait_for(lambda: status_of(reader, "/live") == 200, "ann to listen before the cluster exists")
        assert status_of(reader, "/ready") == 503
        assert status_of(reader, f"http://{address}/live") is None
        office.start("ben", "cleo")
        wait_for(lambda: status_of(reader, "/ready") == 200, "the cluster to form")

        office.ask("ann", "put", "color", "blue")
        assert office.ask("ann", "get", "--stale", "color") == "blue"
        office.ask("ann", "backup", str(tmp_path / "backup"))
        (tmp_path / "untrusting.toml").write_text(without_ca)
        refused = CliRunner().invoke(main, ["get", str(tmp_path / "untrusting.toml"), "--at", address, "color"])
        assert refused.exit_code == 1 and "was rejected" in refused.stderr

        (port,) = free_ports(1)
        office.running["monitor"] = subprocess.Popen([*FAILOVER, "monitor", office.file, "--port", str(port)])
        relayed = f"http://127.0.0.1:{port}/at/0"
        wait_for(lambda: status_of(reader, f"{relayed}/live") == 200, "the monitor to reach ann")
        for base in ("", relayed):
            assert reader.get(f"{base}/kv/color").text == "blue"
            for request in ("PUT /kv/color", "GET /backup", "POST /restart", "POST /pause", "POST /resume"):
                method, path = request.split()
                assert reader.request(method, base + path).status_code == 403, request


def test_the_watch_command_reconnects_and_reports_what_it_missed(tmp_path):
    with killed_at_exit(Office(tmp_path)) as office:
        office.start("ann", "ben", "cleo")
        office.until_all_are_here()
        office.ask("ann", "put", "first", "1")
        output = tmp_path / "watched"
        with output.open("wb") as file:
            command = [*FAILOVER, "watch", office.file, "--at", f"127.0.0.1:{office.ports['ann'] + 1}"]
            office.running["watch"] = subprocess.Popen(command, stdout=file)
        wait_for(lambda: "first" in output.read_text(), "the first entry")
        office.stop("ann")
        office.ask("ben", "put", "second", "2")
        office.start("ann")
        wait_for(lambda: "second" in output.read_text(), "the entry that was written during the outage")
        assert [json.loads(line)["key"] for line in output.read_text().splitlines()] == ["first", "second"]
