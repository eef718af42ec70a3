"""Wraps the library's Noise handshake in WireGuard's message formats, and runs `wireguard-go` in a namespace.

The layouts follow section 5.4 of the WireGuard paper. The library does not use this module. It exists to show that
the library's handshake and cookies interoperate with an independent implementation.
"""

import os
import socket
import struct
import subprocess
import time
from contextlib import ExitStack
from hashlib import blake2s
from pathlib import Path
from typing import NamedTuple

from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

from failover.net.crypto import cookies, noise
from tests.system.network.support.namespaces import COMMAND_S, Namespaces, inside, ip, udp_socket

PROLOGUE = b"WireGuard v1 zx2c4 Jason@zx2c4.com"
INITIATION, RESPONSE, COOKIE, DATA = 1, 2, 3, 4
SIZES = {INITIATION: 148, RESPONSE: 92, COOKIE: 64}
PORT = 51820
HERE, THERE = "10.99.0.1", "10.99.0.2"
"""The addresses inside the tunnel: the test's and wireguard-go's."""


def timestamp() -> bytes:
    """Return the current time as 12 bytes of TAI64N. WireGuard sends it where the library sends an incarnation."""
    now = time.time_ns()
    return struct.pack(">QI", 2**62 + 10 + now // 10**9, now % 10**9)


def mac1(receiver_static: bytes, body: bytes) -> bytes:
    """Return WireGuard's 16-byte mac1. Unlike the library's, it does not depend on an entry key."""
    return blake2s(body, key=blake2s(b"mac1----" + receiver_static).digest(), digest_size=16).digest()


def mac2(cookie: bytes, body: bytes) -> bytes:
    """Return the 16-byte mac2 of `body`, which must already end with mac1."""
    return blake2s(body, key=cookie, digest_size=16).digest()


def with_macs(receiver_static: bytes, body: bytes, cookie: bytes = b"") -> bytes:
    """Append mac1 and mac2 to `body` to form a complete handshake message."""
    body += mac1(receiver_static, body)
    return body + (mac2(cookie, body) if cookie else bytes(16))


def initiation(static: bytes, receiver_static: bytes, index: int) -> tuple[noise.Initiator, bytes]:
    """Start a handshake, and return the initiator and its first message without the MACs."""
    started = noise.Initiator(
        static=static,
        ephemeral=os.urandom(32),
        responder_static=receiver_static,
        prologue=PROLOGUE,
        payload=timestamp(),
    )
    return started, struct.pack("<II", INITIATION, index) + started.message


def open_cookie(responder_static: bytes, message: bytes, asked_mac1: bytes) -> bytes:
    """Decrypt the cookie in a cookie reply (message type 3)."""
    key = blake2s(b"cookie--" + responder_static).digest()
    cipher, nonce = cookies.xchacha20poly1305(key, message[8:32])
    return cipher.decrypt(nonce, message[32:64], asked_mac1)


class Tunnel:
    """Encrypts and decrypts data messages with the keys of a completed handshake."""

    def __init__(self, send_key: bytes, receive_key: bytes, remote_index: int) -> None:
        self._send, self._receive = ChaCha20Poly1305(send_key), ChaCha20Poly1305(receive_key)
        self._remote_index = remote_index
        self._counter = 0

    def seal(self, packet: bytes) -> bytes:
        """Encrypt `packet` into a data message (type 4). An empty packet is a keepalive."""
        padded = packet + bytes(-len(packet) % 16)
        nonce = self._counter.to_bytes(8, "little")
        self._counter += 1
        return (
            struct.pack("<II", DATA, self._remote_index)
            + nonce
            + self._send.encrypt(bytes(4) + nonce, padded, b"")
        )

    def open(self, message: bytes) -> bytes:
        """Decrypt a data message, and return the packet with its padding."""
        return self._receive.decrypt(bytes(4) + message[8:16], message[16:], b"")


def checksum(data: bytes) -> int:
    """Return the Internet checksum of `data` (RFC 1071)."""
    total = sum(struct.unpack(f">{(len(data) + 1) // 2}H", data + bytes(len(data) % 2)))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    return ~total & 0xFFFF


def ip_packet(protocol: int, content: bytes) -> bytes:
    """Return an IPv4 packet from `HERE` to `THERE`."""
    ends = socket.inet_aton(HERE) + socket.inet_aton(THERE)
    head = struct.pack(">BBHHHBBH", 0x45, 0, 20 + len(content), 1, 0, 64, protocol, 0) + ends
    return head[:10] + struct.pack(">H", checksum(head)) + head[12:] + content


def ping(number: int, *, is_answer: bool = False, like: bytes = b"") -> bytes:
    """Return an ICMP echo request or, with `is_answer`, the echo reply to the request `like`."""
    content = like[4:] if is_answer else struct.pack(">HH", 7, number) + b"failover"
    head = struct.pack(">BBH", 0 if is_answer else 8, 0, 0)
    return head[:2] + struct.pack(">H", checksum(head + content)) + content


class Packet(NamedTuple):
    """An IPv4 packet received through the tunnel."""

    protocol: int
    source: str
    content: bytes


def read_packet(packet: bytes) -> Packet:
    """Parse an IPv4 packet, discarding WireGuard's padding."""
    (size,) = struct.unpack_from(">H", packet, 2)
    return Packet(packet[9], socket.inet_ntoa(packet[12:16]), packet[4 * (packet[0] & 15) : size])


class WireGuardGo:
    """Runs `wireguard-go` in its own namespace, with a UDP socket that acts as its only peer."""

    def __init__(self, peer_static: bytes, psk: bytes) -> None:
        self.private_key = os.urandom(32)
        self.static = noise.public_key(self.private_key)
        self._peer_static, self._psk = peer_static, psk
        self._stack = ExitStack()

    def __enter__(self) -> WireGuardGo:
        """Start and configure `wireguard-go`."""
        with ExitStack() as stack:
            made = Namespaces()
            stack.callback(made.close)
            self.namespace = made.add("wireguard")
            self.socket = stack.enter_context(udp_socket(self.namespace, "127.0.0.1", timeout_s=3.0))
            self.interface = f"wg{os.getpid() % 1_000_000}"
            self._process = subprocess.Popen(
                [*inside(self.namespace), "wireguard-go", "--foreground", self.interface],
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                env=os.environ | {"LOG_LEVEL": "error"},
            )
            stack.callback(self._stop)
            self._configure()
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def _stop(self) -> None:
        self._process.terminate()
        try:
            self._process.wait(COMMAND_S)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait(COMMAND_S)

    def _configure(self) -> None:
        settings = {
            "private_key": self.private_key.hex(),
            "listen_port": str(PORT),
            "public_key": self._peer_static.hex(),
            "preshared_key": self._psk.hex(),
            "endpoint": f"127.0.0.1:{self.socket.getsockname()[1]}",
            "allowed_ip": f"{HERE}/32",
        }
        answer = self.ask("set=1\n" + "".join(f"{name}={value}\n" for name, value in settings.items()))
        if answer != {"errno": "0"}:
            raise RuntimeError(f"wireguard-go rejected its configuration: {answer}")
        ip(self.namespace, f"addr add {THERE}/24 dev {self.interface}", f"link set {self.interface} up")

    def ask(self, question: str) -> dict[str, str]:
        """Send a command to the control socket and parse the `key=value` reply. For repeated keys, the last
        wins.
        """
        path = Path("/var/run/wireguard", f"{self.interface}.sock")
        until = time.monotonic() + COMMAND_S
        with socket.socket(socket.AF_UNIX) as talk:
            talk.settimeout(COMMAND_S)
            while talk.connect_ex(str(path)):  # the file exists a moment before the socket listens
                if self._process.poll() is not None or time.monotonic() > until:
                    raise RuntimeError("wireguard-go did not start; it requires /dev/net/tun and root")
                time.sleep(0.01)
            talk.sendall(question.encode() + b"\n")
            answer = b""
            while not answer.endswith(b"\n\n"):
                answer += talk.recv(4096)
        return dict(line.split("=", 1) for line in answer.decode().split())

    def send(self, message: bytes) -> None:
        """Send a message to `wireguard-go` from the peer's socket."""
        self.socket.sendto(message, ("127.0.0.1", PORT))

    def receive(self, kind: int, within_s: float = 3.0) -> bytes:
        """Return the next message of type `kind`, discarding any others that `wireguard-go` sends in between."""
        until = time.monotonic() + within_s
        while time.monotonic() < until:
            message = self.socket.recv(4096)
            if message[0] == kind:
                return message
        raise TimeoutError(f"no message of type {kind} within {within_s} s")
