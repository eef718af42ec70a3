"""Finds out whether a local socket belongs to this user. Any other user of the computer could play as this player.

Linux reports a socket's user through `sock_diag(7)`, and Windows its process. macOS reports other processes'
sockets only to root, so every caller is allowed there.
"""

import ctypes
import os
import socket
import struct
import sys
from contextlib import suppress

import psutil

Endpoint = tuple[str, int]

_NETLINK_SOCK_DIAG = 4
_SOCK_DIAG_BY_FAMILY = 20
_NLM_F_REQUEST = 1
_TCP_LISTEN = 10
_ALL = 0xFFFF_FFFF
_REQUEST = struct.Struct("=IHH8x BB2xI 2s2s16s16s4xII")  # nlmsghdr, inet_diag_req_v2, inet_diag_sockid
_RESPONSE = struct.Struct("=4xH10x xB2x 48x 12xII")  # type; state; uid, inode
_SYSTEM_UIDS = range(1000), range(60_001, 65_536)
"""The second range holds `nobody` and the dynamic users of systemd."""

_TCP_TABLE_OWNER_PID_CONNECTIONS = 4
_TCP_TABLE_SIZE_MAX = 2**20
"""Room for 43,000 connections. Windows has 16,384 ephemeral ports by default."""
_TCP_ROW = struct.Struct("=4x 4s2s2x 4x2s2x I")  # MIB_TCPROW_OWNER_PID: local IP and port; remote port; pid


def is_same_user(caller: Endpoint, called: Endpoint, protocol: int) -> bool:
    """Return False if the socket at `caller` may belong to another user, other than root."""
    if sys.platform == "win32":
        return _is_own_on_windows(caller, called, protocol)
    if sys.platform != "linux":
        return True
    uid = _find_uid(caller, called, protocol)
    if uid is not None:
        return uid in (0, os.geteuid())
    is_supported = _find_uid(called, caller, protocol) is not None
    # A socket that was closed right after sending has no user anymore. Some clients do that for each message.
    return not is_supported or not _has_other_users()


if sys.platform == "linux":

    def _find_uid(local: Endpoint, remote: Endpoint, protocol: int) -> int | None:
        source, target = (remote, local) if protocol == socket.IPPROTO_UDP else (local, remote)  # a kernel quirk
        ports = [port.to_bytes(2) for _, port in (source, target)]
        ips = [socket.inet_aton(ip) for ip, _ in (source, target)]
        header = _REQUEST.size, _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST
        request = _REQUEST.pack(*header, socket.AF_INET, protocol, _ALL, *ports, *ips, _ALL, _ALL)
        with (
            suppress(OSError, struct.error),
            socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_SOCK_DIAG) as kernel,
        ):
            kernel.send(request)
            kind, state, uid, inode = _RESPONSE.unpack_from(kernel.recv(4096, socket.MSG_DONTWAIT))
            if kind == _SOCK_DIAG_BY_FAMILY and inode and state != _TCP_LISTEN:
                return int(uid)
        return None

    def _has_other_users() -> bool:
        for process in psutil.process_iter():
            with suppress(psutil.Error):
                uid = process.uids().real
                if uid != os.geteuid() and not any(uid in each for each in _SYSTEM_UIDS):
                    return True
        return False


def _is_own_on_windows(caller: Endpoint, called: Endpoint, protocol: int) -> bool:
    pids = _find_tcp_pids(caller, called) if protocol == socket.IPPROTO_TCP else set()
    if not pids:
        with suppress(OSError, RuntimeError, psutil.Error):
            connections = psutil.net_connections("tcp" if protocol == socket.IPPROTO_TCP else "udp")
            on_port = [each for each in connections if each.laddr and each.laddr.port == caller[1]]
            # Two users can bind one port on different addresses. An exact match outranks a wildcard.
            exact = [each for each in on_port if each.laddr and each.laddr.ip == caller[0]]
            pids = {each.pid or 0 for each in exact or on_port}
    pids.discard(0)  # the socket has been closed
    if not pids or os.getpid() in pids:
        return True
    for pid in pids:
        with suppress(OSError, psutil.Error):  # another user's process cannot be inspected
            if psutil.Process(pid).username() == psutil.Process().username():
                return True
    return False


def _find_tcp_pids(caller: Endpoint, called: Endpoint) -> set[int]:
    """Search the raw table, because psutil builds objects for every socket that was closed in the last minutes."""
    wanted = socket.inet_aton(caller[0]), caller[1].to_bytes(2), called[1].to_bytes(2)
    rows = _TCP_ROW.iter_unpack(_read_tcp_rows())
    return {pid for ip, port, remote_port, pid in rows if (ip, port, remote_port) == wanted}


def _read_tcp_rows() -> bytes:
    """Return the rows of all IPv4 connections, or none if Windows reports an error."""
    table = ctypes.create_string_buffer(_TCP_TABLE_SIZE_MAX)
    size = ctypes.byref(ctypes.c_uint32(_TCP_TABLE_SIZE_MAX))
    get_table = ctypes.windll.iphlpapi.GetExtendedTcpTable  # type: ignore[attr-defined]
    if get_table(table, size, False, socket.AF_INET, _TCP_TABLE_OWNER_PID_CONNECTIONS, 0) != 0:
        return b""
    (count,) = struct.unpack_from("=I", table)
    return table.raw[4 : 4 + count * _TCP_ROW.size]
