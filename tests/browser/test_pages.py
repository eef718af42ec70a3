"""Tests the service's status page and API page in a real browser."""

from __future__ import annotations

import pytest
from service import TOKEN

pytestmark = pytest.mark.xdist_group("browser")  # one browser for all of these tests

SHOUT = "<img src=x onerror=\"document.title='broken'\"><b>bold</b>"


@pytest.fixture
def page(browser, service):
    """The second member's status page, opened with the token. The browser must log no errors."""
    urls, _ = service
    browser.open("about:blank")
    browser.look_like(1280, 900)
    browser.open(f"{urls['ben']}/#token={TOKEN}")
    browser.until_text("#headline", "hosts")
    yield browser
    assert browser.complaints() == []


def test_it_says_who_hosts_and_who_would_be_next(page):
    for name in ("ann", "ben", "cleo"):
        assert name in page.text("#members")
    page.until_text("#members", "first, fitness")
    assert "reported by ben" in page.text("#detail")
    assert TOKEN not in page.run("return location.href")


def test_what_is_written_is_seen_and_text_stays_text(page):
    page.type("[name=key]", "<i>key</i>")
    page.type("[name=value]", SHOUT)
    page.click("Write")
    page.until_text("#arrivals", "✓ ben")
    page.until_text("#entries", SHOUT)
    assert "<i>key</i>" in page.text("#entries")
    assert page.run("return document.querySelectorAll('#entries img, #entries b, #entries i').length") == 0


def test_a_button_makes_another_member_host(page):
    host = page.text("#headline").split()[0]
    page.click("Make host")
    page.until("a new host", lambda: page.text("#headline").split()[0] not in (host, "No"))
    page.until_text("#changes", f"{host} handed over to")


def test_the_log_is_shown_live_at_the_level_that_is_chosen(page, service):
    _, log = service
    log(20, f"something happened {SHOUT}")
    page.until_text("#log", f"something happened {SHOUT}")
    page.choose("[name=level]", "debug")
    page.until("the new level to take effect", lambda: (log(10, "a detail"), "a detail" in page.text("#log"))[1])
    page.choose("[name=level]", "error")
    log(40, "trouble")
    page.until_text("#log", "trouble")
    assert "a detail" not in page.text("#log")


def test_one_page_shows_all_members_stops_one_and_starts_it_again(browser, service):
    urls, _ = service
    browser.open("about:blank")
    browser.look_like(1280, 900)
    browser.open(f"{urls['all']}/#token={TOKEN}")
    browser.until_text("#detail", "3 of 3 members connected")
    browser.type("[name=key]", "everywhere")
    browser.click("Write")
    for name in ("ann", "ben", "cleo"):
        browser.until_text("#arrivals", f"✓ {name}")
    host = browser.text("#headline").split()[0]
    browser.click("Stop", "#members tr:has(.host)")
    browser.click("Stop", "#sure-dialog")
    browser.until_text("#message", f"Stopping {host}")
    browser.until("a new host", lambda: browser.text("#headline").split()[0] not in (host, "No"))
    browser.until_text("#members .away", host)
    browser.type("[name=key]", "meanwhile")
    browser.click("Write")
    browser.until_text("#arrivals", "committed by a majority")
    browser.click("Start", "#members .away")
    browser.until_text("#detail", "3 of 3 members connected")
    browser.complaints()  # discard the errors from polling the stopped member


def test_without_the_token_nobody_is_stopped(browser, service):
    urls, _ = service
    browser.open("about:blank")
    browser.open(urls["ann"])
    browser.run("sessionStorage.clear()")
    browser.open("about:blank")
    browser.open(urls["ann"])
    browser.until_text("#members", "Stop")
    browser.click("Stop", "#members")
    browser.click("Stop", "#sure-dialog")
    browser.until_text("#token-dialog", "Token")
    browser.click("Cancel", "#token-dialog")
    browser.until_text("#message", "Authorization")
    assert all("401" in complaint for complaint in browser.complaints())


@pytest.mark.parametrize("path", ["/", "/docs"])
def test_a_phone_shows_it_without_scrolling_sideways(page, service, path):
    urls, _ = service
    page.look_like(360, 740, is_dark=True)
    page.open(urls["ben"] + path)
    page.until_text("h1", "API" if path == "/docs" else "hosts")
    page.until("the page to render", lambda: page.run("return document.querySelectorAll('section').length") > 3)
    assert page.run("return document.documentElement.scrollWidth") <= 360
