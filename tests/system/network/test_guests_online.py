"""Phones in another network play through real nginx with TLS, which is the only computer that they can reach."""

import json
import secrets
import shutil
import signal
import socket
import ssl
from contextlib import closing
from functools import partial
from http.client import HTTPConnection

import pytest

from tests.support.tiers import long
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.browser.support.phones import ENGINES, open_phone, require_engines
from tests.system.network.support.evening import Evening
from tests.system.network.support.namespaces import Namespaces, call_inside, inside, ip, run
from tests.system.network.support.nginx import CERTIFICATE, run_nginx

SITE = "party.example.org"
PROXY_IP = "192.168.50.1"
FRIEND_IP = "192.168.50.2"
STRANGER_IP = "192.168.50.3"

COUNT_OTHER_CONNECTIONS = f"""
table ip outside {{
    chain prerouting {{
        type filter hook prerouting priority filter
        iifname != outside accept
        ip daddr {PROXY_IP} tcp dport 443 accept
        meta l4proto tcp counter drop
    }}
}}
"""
SPY = """
window.spied = { urls: [], locks: 0 };
const realFetch = fetch;
window.fetch = (url, options) => {
  spied.urls.push(new URL(url, location).href);
  return realFetch(url, options);
};
const realRequest = WakeLock.prototype.request;
WakeLock.prototype.request = function (type) {
  spied.locks += type === "screen";
  return realRequest.call(this, type);
};
"""
"""Records the page's requests, including those that the browser would block as mixed content."""


class OnlineEvening(Evening):
    def begin(self, names, engines, **options):
        """Start a laptop for each host name in `names`, and nginx. Then start a match."""
        sites = {}
        options |= {"guest_proxy": self.lan.addresses[2], "guest_port": 8350}
        for number, name in enumerate(names):
            self.start(number, guest_url=f"https://{name}", **options)
            sites.setdefault(name, []).append(self.lan.addresses[number])
        self.enter_context(run_nginx(self.lan.namespaces[2], self.folder, sites))
        for engine in engines:
            phone = self.enter_context(open_phone(engine, sites=dict.fromkeys(names, PROXY_IP)))
            self.join(phone, self.status(0)["url"])
            phone.browser.run(SPY)
        if engines:
            self.start_match()
            self.wait_until_safe()

    def post(self, source_ip, path, body, headers=None):
        """Call the API through nginx, and return the status."""
        context = ssl.create_default_context(cafile=self.folder / CERTIFICATE)
        with closing(HTTPConnection(SITE)) as connection:
            plain = socket.create_connection((PROXY_IP, 443), DEADLINE_S, (source_ip, 0))
            connection.sock = context.wrap_socket(plain, server_hostname=SITE)
            connection.request("POST", f"/api/{path}", json.dumps(body), headers or {})
            with connection.getresponse() as response:
                return response.status

    def check_requests_are_secure(self):
        for phone in self.phones:
            urls = phone.browser.run("return spied.urls")
            assert {url.partition(":")[0] for url in urls} == {"https"}


@pytest.fixture
def play(open_lan, require, tmp_path):
    """Return a function that runs a story in the phones' network. The LAN has two laptops and nginx."""
    require(shutil.which("nginx") is not None, "nginx is not installed")
    require(shutil.which("nft") is not None, "nftables is not installed")
    lan = open_lan(3)
    proxy = lan.namespaces[2]

    def play(story, names, engines, **options):
        def run_story():
            with OnlineEvening(lan, tmp_path) as evening:
                evening.begin(names, engines, **options)
                story(evening)

        require_engines(require, *engines)
        call_inside(outside, run_story)
        assert "counter packets 0 " in run(*inside(proxy), "nft", "list table ip outside")

    with closing(Namespaces()) as namespaces:
        outside = namespaces.add("outside")
        ip(proxy, f"link add outside type veth peer name eth0 netns {outside}")
        ip(proxy, f"addr add {PROXY_IP}/24 dev outside", "link set outside up")
        ip(outside, f"addr add {FRIEND_IP}/24 dev eth0", f"addr add {STRANGER_IP}/24 dev eth0", "link set eth0 up")
        ip(outside, f"route add default via {PROXY_IP}")  # only so that the counter sees every attempt
        run(*inside(proxy), "nft", "-f", "-", text=COUNT_OTHER_CONNECTIONS)
        yield play


def killed(evening):
    evening.kill(0)


def frozen(evening):
    evening.laptops.pop(0).signal(signal.SIGSTOP)
    evening.tap()


def unplugged(evening):
    evening.lan.cut(0)
    evening.laptops.pop(0)
    evening.tap()


@pytest.mark.parametrize("fault", [killed, *long(frozen, unplugged)])
def test_guests_play_through_the_loss_of_a_laptop_behind_one_name(play, fault):
    def story(evening):
        fault(evening)
        evening.check()
        evening.check_requests_are_secure()
        for phone in evening.phones:
            phone.browser.hide()  # which releases the wake lock
        wait_for(lambda: not evening.status(1)["connected"])
        for phone in evening.phones:
            phone.browser.run("spied.locks = 0")
            phone.browser.show()
            phone.browser.until("a request for a wake lock", partial(phone.browser.run, "return spied.locks"))
            phone.browser.reload()
        evening.tap()
        evening.check()

    # Unlike a crash, a silent laptop pauses a room of two.
    play(story, [SITE, SITE], ENGINES, continue_after_s=None if fault is killed else 5)


@pytest.mark.long
def test_the_page_moves_from_one_laptops_name_to_the_others(play):
    def story(evening):
        with evening.phones[0].in_use(), evening.phones[1].in_use():
            evening.kill(0)
            evening.check()
            evening.check_requests_are_secure()
        for phone in evening.phones:
            evening.wait_for_move(phone, "second.example.org")
            phone.browser.reload()
            assert phone.browser.run("return location.protocol") == "https:"
        evening.tap()
        evening.check()

    play(story, ["first.example.org", "second.example.org"], ENGINES)


def test_a_strangers_wrong_codes_lock_no_one_else_out_and_other_names_are_refused(play):
    def story(evening):
        code = evening.status(0)["url"].rpartition("/")[2]

        def guess():
            return evening.post(STRANGER_IP, "hello", {"code": "bbbbbbb"}, {"X-Forwarded-For": FRIEND_IP})

        def join(source_ip, name):
            return evening.post(source_ip, "join", {"token": secrets.token_hex(16), "code": code, "name": name})

        assert guess() == 403
        wait_for(lambda: guess() == 429, "the stranger to be locked out")
        for name in ("Ann", "Bob", "Cat"):
            assert join(FRIEND_IP, name) == 200
        assert evening.post(FRIEND_IP, "ping", {}) == 200
        assert evening.post(FRIEND_IP, "ping", {}, {"Host": "other.example.org"}) == 421

    play(story, [SITE], engines=[])
