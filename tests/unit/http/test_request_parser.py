"""The HTTP request parser handles any fragmentation, enforces size limits, and rejects ambiguous requests."""

import itertools

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover.http.messages import HttpError
from failover.http.request_reader import BODY_SIZE_MAX, HEADERS_SIZE_MAX, RequestReader

TWO = (
    b"PUT /kv/a%20b?x=1&y HTTP/1.1\r\nHost: a\r\nX-Some: thing\r\nTransfer-Encoding: chunked\r\n\r\n"
    b"3\r\nabc\r\n2\r\nde\r\n0\r\n\r\n"
    b"GET /live HTTP/1.0\r\n\r\n"
)
BEFORE_TRAILER = b"PUT / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n0\r\n"


def read(*pieces):
    """Parse the chunks, and return the requests and the status of the error that ended parsing (or None)."""
    reader, found = RequestReader(), []
    try:
        for piece in pieces:
            reader.feed_untrusted(piece)
            while request := reader.next():
                found.append(request)
    except HttpError as refusal:
        return found, refusal.response.status
    return found, None


@given(st.lists(st.integers(1, len(TWO)), max_size=6))
def test_parsing_does_not_depend_on_how_the_input_is_split(cuts):
    places = [0, *sorted(cuts), len(TWO)]
    (put, live), end = read(*(TWO[a:b] for a, b in itertools.pairwise(places) if a < b))
    assert (put.method, put.path, put.query, put.body) == ("PUT", "/kv/a%20b", {"x": "1", "y": ""}, b"abcde")
    assert put.headers[b"x-some"] == b"thing"
    assert (live.method, live.path, live.is_last, put.is_last, end) == ("GET", "/live", True, False, None)


@given(st.binary(max_size=200))
def test_arbitrary_bytes_are_parsed_or_rejected_without_a_crash(noise):
    read(noise)
    read(b"PUT /kv/a HTTP/1.1\r\nhost: a\r\n" + noise)


@pytest.mark.parametrize(
    ("pieces", "status"),
    [
        ([b"GET / HTTP/1.1\r\nhost: a\r\nx: " + b"y" * HEADERS_SIZE_MAX + b"\r\n\r\n"], 431),
        ([b"GET / HTTP/1.1\r\nhost: a\r\nx: ", *[b"y" * 1_000] * 17], 431),
        ([b"GET /", *[b"y" * 1_000] * 17], 431),
        ([b"PUT / HTTP/1.1\r\nhost: a\r\ncontent-length: %d\r\n\r\n" % (BODY_SIZE_MAX + 1)], 413),
        (
            [
                b"PUT / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n",
                *[b"fff\r\n%b\r\n" % (b"y" * 4095)] * 17,
            ],
            413,
        ),
        ([b"PUT / HTTP/1.1\r\nhost: a\r\ncontent-length: 1\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n"], 400),
        ([b"PUT / HTTP/1.1\r\nhost: a\r\ncontent-length: 1\r\ncontent-length: 2\r\n\r\nab"], 400),
        ([b"GET / HTTP/1.1\r\n\r\n"], 400),
        ([b"GET / HTTP/1.1\r\nhost: a\nx: y\r\n\r\n"], 400),
        ([b"GET / HTTP/1.1\r\nhost: a\r\nx: y\r\n folded\r\n\r\n"], 400),
        ([b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"], 400),
        ([b"PUT / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: gzip\r\n\r\n"], 400),
        ([BEFORE_TRAILER, b"x: ", *[b"y" * 1_000] * 17], 431),
        ([BEFORE_TRAILER + b"x: " + b"y" * HEADERS_SIZE_MAX + b"\r\n\r\n"], 431),
    ],
)
def test_oversized_and_ambiguous_requests_are_rejected(pieces, status):
    assert read(*pieces) == ([], status)


def test_requests_before_a_malformed_one_are_still_returned():
    found, end = read(TWO[: TWO.index(b"GET")] + b"NONSENSE\r\n\r\n")
    assert (len(found), end) == (1, 400)


def test_expect_100_continue_is_answered_once():
    reader = RequestReader()
    reader.feed_untrusted(b"PUT / HTTP/1.1\r\nhost: a\r\nexpect: 100-continue\r\ncontent-length: 2\r\n\r\n")
    assert (reader.next(), reader.should_send_continue(), reader.should_send_continue()) == (None, True, False)
    reader.feed_untrusted(b"ab")
    assert reader.next().body == b"ab"


@pytest.mark.parametrize(
    "body", [b"content-length: 4\r\n\r\nblue", b"transfer-encoding: chunked\r\n\r\n4\r\nblue\r\n0\r\n\r\n"]
)
@pytest.mark.parametrize("protocol", [b"h2c", b"websocket"])
def test_an_upgrade_offer_is_ignored_and_the_body_is_read(protocol, body):
    offer = b"PUT /kv/a HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: %b\r\n%b" % (protocol, body)
    requests, end = read(offer * 2)
    assert ([(request.body, request.is_last) for request in requests], end) == ([(b"blue", False)] * 2, None)


def test_blank_lines_between_requests_are_ignored():
    requests, end = read(b"\r\n", b"GET / HTTP/1.1\r\nhost: a\r\n\r\n\r\n" * 2)
    assert (len(requests), end) == (2, None)


@pytest.mark.parametrize(
    "head", [b"HTTP/1.0\r\nconnection: keep-alive", b"HTTP/1.1\r\nhost: a\r\nconnection: TE, Close"]
)
def test_http_1_0_and_connection_close_end_the_connection(head):
    (request,), _ = read(b"GET / %b\r\n\r\n" % head)
    assert request.is_last


def test_an_absolute_target_supplies_the_path_and_the_host():
    (request,), _ = read(b"GET http://b:1/kv?stale HTTP/1.1\r\nhost: a\r\n\r\n")
    assert (request.path, request.query, request.header(b"host")) == ("/kv", {"stale": ""}, "b:1")
