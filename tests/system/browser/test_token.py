"""A page that requires the token prompts for it, but only once per rejected token."""

import pytest

from tests.system.browser.programs.service import TOKEN

pytestmark = pytest.mark.xdist_group("browser")  # one browser for all of these tests


def test_a_member_bound_to_all_interfaces_shows_its_status_only_with_the_token(browser, service):
    urls, _ = service
    browser.open(urls["open"])
    browser.until_text("#token-dialog", "Token")
    browser.click("Cancel", "#token-dialog")
    browser.until_text("#headline", "Token required")
    assert not browser.run("return document.querySelector('#token-dialog').open")
    browser.click("Token")
    browser.type("[name=token]", "this-is-not-the-token")
    browser.click("Use token", "#token-dialog")
    browser.until("a second prompt", lambda: browser.run("return document.querySelector('#token-dialog').open"))
    browser.type("[name=token]", TOKEN)
    browser.click("Use token", "#token-dialog")
    browser.until_text("#headline", "hosts")
