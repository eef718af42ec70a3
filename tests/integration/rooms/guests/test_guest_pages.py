"""A gateway serves the files of its page, and no others."""

import mimetypes
import sys

import pytest

from failover import UsageError
from failover.http.messages import HttpError, Request
from failover.rooms.guests.pages import BUILT_IN, Pages
from failover.rooms.guests.ranges import requested_part
from tests.integration.rooms.support.phones import Parlor


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "secret.txt").write_text("secret")
    folder = tmp_path / "page"
    (folder / "my art").mkdir(parents=True)
    for name in ("index.html", ".env", "my art/card.svg"):
        (folder / name).write_text(name)
    return folder


def pages_in(folder):
    return Pages(type("Own", (Parlor,), {"guest_page": folder}))


async def test_any_code_leads_to_the_index_and_the_client_is_served_beside_the_authors_files(folder):
    pages = pages_in(folder)
    for path in ("/", "/kqfmdxz", "/KQF-MDXZ", "/index.html"):
        response = await pages.respond(path)
        assert (
            response.body == b"index.html"
            and "script-src 'self'" in dict(response.headers)["content-security-policy"]
        )
    assert dict((await pages.respond("/kqfmdxz/")).headers) == {"location": "/kqfmdxz"}
    assert (await pages.respond("/my%20art/card.svg")).content_type == "image/svg+xml"
    assert (await pages.respond("/failover.js")).body == (BUILT_IN / "failover.js").read_bytes()


async def test_a_script_that_was_saved_as_utf_16_is_served_as_utf_8(folder):
    (folder / "PAGE.JS").write_text("'é'", encoding="utf-16")
    response = await pages_in(folder).respond("/PAGE.JS")
    assert (response.body, response.content_type) == ("'é'".encode(), "text/javascript; charset=utf-8")


async def test_nothing_outside_the_folder_and_no_hidden_file_is_served(folder):
    outside = (folder.parent / "secret.txt").as_posix()
    paths = ["/../secret.txt", "/%2e%2e/secret.txt", "/..%5csecret.txt", f"/{outside}", "/.env", "/a%00.txt"]
    if sys.platform != "win32":
        (folder / "link.txt").symlink_to(outside)
    for path in (*paths, "/link.txt", "/my%20art/", "/" + "x" * 5000 + ".txt", "//example.org/"):
        with pytest.raises(HttpError, match="no such file"):
            await pages_in(folder).respond(path)


def test_a_missing_page_is_reported_with_the_place_where_it_was_expected():
    with pytest.raises(UsageError, match=r"Own\.guest_page must be a folder with an index\.html, got .*nowhere"):
        pages_in("nowhere")


async def get(folder, **headers):
    """Request a file that holds the ten digits."""
    (folder / "intro.mp4").write_text("0123456789")
    named = {name.replace("_", "-").encode(): value.encode() for name, value in headers.items()}
    return requested_part(Request("GET", b"/intro.mp4", named), await pages_in(folder).respond("/intro.mp4"))


@pytest.mark.parametrize(
    ("wanted", "body", "content_range"),
    [
        ("bytes=0-1", b"01", "bytes 0-1/10"),
        ("bytes=7-", b"789", "bytes 7-9/10"),
        ("bytes=8-99", b"89", "bytes 8-9/10"),
        ("bytes=-2", b"89", "bytes 8-9/10"),
        ("bytes=-99", b"0123456789", "bytes 0-9/10"),
    ],
)
async def test_a_range_of_a_file_is_served(folder, wanted, body, content_range):
    response = await get(folder, range=wanted)
    assert (response.status, response.body, dict(response.headers)["content-range"]) == (206, body, content_range)


@pytest.mark.parametrize("wanted", ["bytes=0-1,4-5", "bytes=5-2", "bytes=-", "lines=0-1", "bytes=0-" + "9" * 5000])
async def test_a_range_that_is_not_understood_gets_the_whole_file(folder, wanted):
    assert (await get(folder, range=wanted)).body == b"0123456789"


@pytest.mark.parametrize("wanted", ["bytes=10-", "bytes=-0"])
async def test_a_range_outside_the_file_is_refused(folder, wanted):
    with pytest.raises(HttpError) as refusal:
        await get(folder, range=wanted)
    assert (refusal.value.response.status, refusal.value.response.headers) == (
        416,
        (("content-range", "bytes */10"),),
    )


async def test_a_file_is_sent_again_only_if_its_content_has_changed(folder):
    etag = dict((await get(folder)).headers)["etag"]
    assert (await get(folder, if_none_match=f'"other", W/{etag}')).status == 304
    assert (await get(folder, if_none_match='"other"')).status == 200
    assert (await get(folder, range="bytes=0-1", if_range=etag)).status == 206
    assert (await get(folder, range="bytes=0-1", if_range='"other"')).status == 200
    assert dict((await pages_in(folder).respond("/")).headers)["etag"] != etag


@pytest.mark.parametrize("end", [".", ").", "%E3%80%82", "!"])
async def test_a_link_works_with_the_punctuation_of_its_sentence(folder, end):
    assert dict((await pages_in(folder).respond(f"/kqfmdxz{end}")).headers) == {"location": "/kqfmdxz"}


async def test_pictures_and_programs_get_their_types_whatever_the_system_says(folder, monkeypatch):
    monkeypatch.setattr(mimetypes, "guess_type", lambda name: ("text/plain", None))
    (folder / "game.wasm").touch()
    assert (await pages_in(folder).respond("/game.wasm")).content_type == "application/wasm"
    assert (await pages_in(folder).respond("/my%20art/card.svg")).content_type == "image/svg+xml"
