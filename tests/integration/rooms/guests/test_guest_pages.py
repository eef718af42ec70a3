"""A gateway serves the files of its page, and no others."""

from __future__ import annotations

import sys

import pytest

from failover import UsageError
from failover.http.messages import HttpError
from failover.rooms.guests.pages import BUILT_IN, Pages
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
