"""Tests the service's status page and API page in a real browser."""

import pytest

from tests.system.browser.programs.service import TOKEN

pytestmark = pytest.mark.xdist_group("browser")  # one browser for all of these tests

SHOUT = "<img src=x onerror=\"document.title='broken'\"><b>bold</b>"


@pytest.fixture
def page(browser, service):
    """The second member's status page, opened with the token. The browser must log no errors."""
    urls, _ = service
    browser.look_like(1280, 900)
    browser.open(f"{urls['ben']}/#token={TOKEN}")
    browser.until_text("#headline", "hosts")
    yield browser
    assert browser.complaints() == []


def test_the_page_shows_the_host_and_its_likely_successor(page):
    for name in ("ann", "ben", "cleo"):
        assert name in page.text("#members")
    page.until_text("#members", "next host")
    assert page.run(
        "return [...document.querySelectorAll('#members td:first-child b')].map((b) => b.innerText)"
    ) == ["ann", "ben", "cleo"]
    assert not page.run("return document.querySelector('#command').checkVisibility()")
    assert "as seen by ben" in page.text("#detail")
    assert TOKEN not in page.run("return location.href")


def test_a_written_entry_is_displayed_and_its_html_is_escaped(page):
    page.type("[name=key]", "<i>key</i>")
    page.type("[name=value]", SHOUT)
    page.click("Write")
    page.until_text("#arrivals", "✓ ben")
    page.until_text("#entries", SHOUT)
    assert "<i>key</i>" in page.text("#entries")
    assert page.run("return document.querySelectorAll('#entries img, #entries code b, #entries i').length") == 0


def test_the_make_host_button_transfers_leadership(page):
    host = page.text("#headline").split()[0]
    page.click("Make host")
    page.until("a new host", lambda: page.text("#headline").split()[0] not in (host, "No"))
    page.until_text("#changes", f"{host} handed over to")


def test_the_log_is_streamed_live_at_the_selected_level(page, service):
    _, log = service

    def log_until_shown(level, text):
        # The logger discards records below its own level until the page's request for them has arrived.
        page.until(f"the log to show {text!r}", lambda: (log(level, text), text in page.text("#log"))[1])

    log_until_shown(20, f"something happened {SHOUT}")
    page.choose("[name=level]", "debug")
    log_until_shown(10, "a detail")
    page.choose("[name=level]", "error")
    log(40, "trouble")
    page.until_text("#log", "trouble")
    assert "a detail" not in page.text("#log")


def test_the_monitor_page_shows_all_members_and_can_stop_and_restart_one(browser, service):
    urls, _ = service
    browser.look_like(1280, 900)
    browser.open(f"{urls['all']}/#token={TOKEN}")
    browser.until_text("#detail", "3 of 3 machines online")
    browser.type("[name=key]", "everywhere")
    browser.click("Write")
    for name in ("ann", "ben", "cleo"):
        browser.until_text("#arrivals", f"✓ {name}")
    host = browser.text("#headline").split()[0]
    browser.click("Stop", "#members tr:has(.host)")
    browser.click("Stop", "#sure-dialog")
    browser.until_text("#message", f"Stopping {host}")
    browser.until("a new host", lambda: browser.text("#headline").split()[0] not in (host, "No"))
    browser.until_text("#members .down", host)
    browser.type("[name=key]", "meanwhile")
    browser.click("Write")
    browser.until_text("#arrivals", "saved in")
    browser.click("Start", "#members .down")
    browser.until_text("#detail", "3 of 3 machines online")
    # The member rejoins before it serves HTTP again. Only one that responds has a Stop button.
    browser.until("all members to respond", lambda: browser.text("#members").count("Stop") == 3)


def test_stopping_a_member_requires_the_token(browser, service):
    urls, _ = service
    browser.open(urls["ann"])
    browser.until_text("#members", "Stop")
    browser.click("Stop", "#members")
    browser.click("Stop", "#sure-dialog")
    browser.until_text("#token-dialog", "Token")
    browser.click("Cancel", "#token-dialog")
    browser.until_text("#message", "Authorization")
    (complaint,) = browser.complaints()
    assert complaint.startswith(f"{urls['ann']}/stop ")
    assert "status of 401" in complaint


def test_a_page_that_keeps_failing_does_not_affect_the_next_test(browser, service):
    urls, _ = service
    browser.open(f"{urls['ben']}/#token={TOKEN}")
    browser.run("console.error('unread'); setInterval(() => console.error('late'))")
    browser.reset()
    browser.open(urls["ben"])
    browser.until_text("#headline", "hosts")
    assert browser.run("return sessionStorage.length") == 0
    assert browser.complaints() == []


@pytest.mark.parametrize("path", ["/", "/docs"])
def test_pages_fit_a_phone_screen_without_horizontal_scrolling(page, service, path):
    urls, _ = service
    page.look_like(360, 740, is_dark=True)
    page.open(urls["ben"] + path)
    page.until_text("h1", "API" if path == "/docs" else "hosts")
    page.until("the page to render", lambda: page.run("return document.querySelectorAll('section').length") > 3)
    assert page.run("return document.documentElement.scrollWidth") <= 360
