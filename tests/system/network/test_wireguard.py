"""Tests the library's Noise handshake against Debian's `wireguard-go`, with data in both directions and
cookies.
"""

import shutil
import socket
import struct
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from random import Random

import pytest

from failover.net.crypto import noise
from tests.support.waiting import DEADLINE_S
from tests.system.network.support import wireguard
from tests.system.network.support.namespaces import NoLab, check_machine, inside
from tests.system.network.support.wireguard import COOKIE, DATA, INITIATION, RESPONSE, SIZES, Tunnel, WireGuardGo

OURS, PSK = Random(1).randbytes(32), Random(2).randbytes(32)
ICMP, UDP = 1, 17
BURST, BURSTS_MAX = 400, 50


@pytest.fixture
def go(require) -> Iterator[WireGuardGo]:
    """Provide a running `wireguard-go` that has this test as its only peer."""
    with ExitStack() as stack:
        try:
            check_machine("wireguard-go")
            go = stack.enter_context(WireGuardGo(noise.public_key(OURS), PSK))
        except (NoLab, RuntimeError) as error:
            require(False, f"cannot run wireguard-go on this computer: {error}")
            raise
        yield go


def connect(go: WireGuardGo, index: int = 7) -> Tunnel:
    """Perform a handshake as the initiator, and return the tunnel."""
    started, body = wireguard.initiation(OURS, go.static, index)
    go.send(wireguard.with_macs(go.static, body))
    return complete(started, go.receive(RESPONSE), index)


def complete(started: noise.Initiator, response: bytes, index: int) -> Tunnel:
    """Verify the handshake response, and return the tunnel."""
    kind, remote_index, named = struct.unpack_from("<III", response)
    assert (kind, named, len(response)) == (RESPONSE, index, SIZES[RESPONSE])
    assert response[60:76] == wireguard.mac1(noise.public_key(OURS), response[:60])
    payload, keys = started.read_response_untrusted(response[12:60], PSK)
    assert payload == b""
    return Tunnel(keys.initiator_sends, keys.responder_sends, remote_index)


def receive_packet(go: WireGuardGo, tunnel: Tunnel) -> wireguard.Packet:
    """Return the next packet from the tunnel, skipping keepalives."""
    while True:
        packet = tunnel.open(go.receive(DATA))
        if packet:
            return wireguard.read_packet(packet)


def test_the_library_initiates_a_handshake_and_a_ping_gets_a_reply(go):
    tunnel = connect(go)
    for number in range(3):
        asked = wireguard.ping(number)
        go.send(tunnel.seal(wireguard.ip_packet(ICMP, asked)))
        answer = receive_packet(go, tunnel)
        assert answer == (ICMP, wireguard.THERE, wireguard.ping(number, is_answer=True, like=asked))
    told = go.ask("get=1\n")
    assert told["public_key"] == noise.public_key(OURS).hex()
    assert int(told["last_handshake_time_sec"]) > 0 and int(told["rx_bytes"]) > 0 and int(told["tx_bytes"]) > 0


def test_wireguard_go_initiates_a_handshake_and_a_ping_gets_a_reply(go):
    command = [*inside(go.namespace), "ping", "-c", "1", "-W", "60", wireguard.HERE]
    if shutil.which("ping") is None:  # a UDP packet also triggers the handshake, but expects no reply
        command = [*inside(go.namespace), "bash", "-c", f"echo hello > /dev/udp/{wireguard.HERE}/9"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as pinging:
        asked = go.receive(INITIATION)
        assert len(asked) == SIZES[INITIATION]
        assert asked[116:132] == wireguard.mac1(noise.public_key(OURS), asked[:116])
        responder = noise.Responder(static=OURS, prologue=wireguard.PROLOGUE, message=asked[8:116])
        assert responder.initiator_static == go.static and len(responder.payload) == 12
        message, keys = responder.respond(ephemeral=Random(3).randbytes(32), psk=PSK, payload=b"")
        (remote_index,) = struct.unpack_from("<I", asked, 4)
        go.send(wireguard.with_macs(go.static, struct.pack("<III", RESPONSE, 9, remote_index) + message))
        tunnel = Tunnel(keys.responder_sends, keys.initiator_sends, remote_index)
        packet = receive_packet(go, tunnel)
        assert packet.source == wireguard.THERE
        if packet.protocol == ICMP:
            answer = wireguard.ping(0, is_answer=True, like=packet.content)
            go.send(tunnel.seal(wireguard.ip_packet(ICMP, answer)))
        else:
            assert packet.protocol == UDP and packet.content.endswith(b"hello\n")
        assert pinging.wait(DEADLINE_S) == 0


def test_a_wrong_preshared_key_fails_the_handshake(go):
    started, body = wireguard.initiation(OURS, go.static, 7)
    go.send(wireguard.with_macs(go.static, body))
    response = go.receive(RESPONSE)
    with pytest.raises(noise.MalformedBytes):
        started.read_response_untrusted(response[12:60], bytes(32))
    assert complete(started, response, 7)


def test_an_initiation_with_a_wrong_mac1_gets_no_response(go):
    _, body = wireguard.initiation(OURS, go.static, 7)
    go.send(body + bytes(32))
    go.socket.settimeout(0.3)
    with pytest.raises(TimeoutError):
        go.receive(RESPONSE, 0.3)


def cookie_under_load(go: WireGuardGo) -> bytes:
    """Flood `wireguard-go` until it answers a valid initiation with a cookie, and return the cookie."""
    garbage = [
        wireguard.with_macs(
            go.static, struct.pack("<II", INITIATION, 1000 + number) + Random(number).randbytes(108)
        )
        for number in range(BURST)
    ]
    go.socket.settimeout(0.05)
    for _ in range(BURSTS_MAX):
        _, body = wireguard.initiation(OURS, go.static, 7)
        asked = wireguard.with_macs(go.static, body)
        for message in garbage:
            go.send(message)
        go.send(asked)
        try:
            while True:
                answer = go.receive(COOKIE)
                if answer[4:8] == asked[4:8]:
                    assert len(answer) == SIZES[COOKIE]
                    return wireguard.open_cookie(go.static, answer, asked[116:132])
        except TimeoutError:
            continue
    raise AssertionError("wireguard-go was never under load")


def asked_with_a_wrong_cookie(go: WireGuardGo, index: int) -> bool:
    """Return True if `wireguard-go` still demands cookies. It does so for a second (`UnderLoadAfterTime`)."""
    _, body = wireguard.initiation(OURS, go.static, index)
    go.send(wireguard.with_macs(go.static, body, b"another's cookie"))
    try:
        while struct.unpack_from("<I", go.receive(COOKIE), 4) != (index,):
            pass
    except TimeoutError:
        return False
    return True


def test_a_cookie_from_wireguard_go_under_load_yields_a_valid_mac2(go):
    go.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 20)
    cookie = cookie_under_load(go)
    while not asked_with_a_wrong_cookie(go, 11):  # this computer stalled until the load period had ended
        cookie = cookie_under_load(go)
    go.socket.settimeout(DEADLINE_S)
    started, body = wireguard.initiation(OURS, go.static, 12)
    go.send(wireguard.with_macs(go.static, body, cookie))
    tunnel = complete(started, go.receive(RESPONSE), 12)
    asked = wireguard.ping(1)
    go.send(tunnel.seal(wireguard.ip_packet(ICMP, asked)))
    assert receive_packet(go, tunnel).content == wireguard.ping(1, is_answer=True, like=asked)
