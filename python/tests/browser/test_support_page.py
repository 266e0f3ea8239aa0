"""Uses the support example's page in Chromium, while a scripted model streams its replies."""

import os
import subprocess
import sys
import threading
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from queue import Queue
from urllib.request import urlopen

import pytest
from claude import stream_reply
from clients import PATIENCE
from operations import eventually
from ports import free_port
from selenium.common.exceptions import TimeoutException
from selenium.webdriver.support.wait import WebDriverWait
from web_tools import count_threads, open_browser, open_tab, run_nginx

PROGRAM = Path(__file__).parents[3] / "examples/support/web.py"


class Model(BaseHTTPRequestHandler):
    """Gives the test a queue for each request. The test puts the reply's words there, and then `None`."""

    def do_POST(self):
        self.rfile.read(int(self.headers["content-length"]))
        self.server.replies.put(words := Queue())

        with suppress(ConnectionError):
            stream_reply(self, iter(words.get, None))


@pytest.fixture
def next_reply(monkeypatch):
    with ThreadingHTTPServer(("127.0.0.1", 0), Model) as server:
        server.replies = Queue()
        monkeypatch.setenv("ANTHROPIC_BASE_URL", f"http://127.0.0.1:{server.server_port}")
        monkeypatch.setenv("ANTHROPIC_API_KEY", "test")
        monkeypatch.setenv("NO_PROXY", "127.0.0.1,localhost")
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield lambda: server.replies.get(timeout=PATIENCE)
        server.shutdown()


@pytest.fixture
def browser(next_reply):
    with open_browser() as browser:
        yield browser


@contextmanager
def serving(port):
    with subprocess.Popen([sys.executable, PROGRAM, str(port)], stdout=subprocess.PIPE, text=True) as server:
        try:
            assert str(port) in server.stdout.readline()
            yield server
        finally:
            server.kill()


def expect(browser, *lines):
    def read_lines():
        return browser.execute_script("return [...document.querySelectorAll('#lines p')].map(p => p.textContent)")

    with suppress(TimeoutException):
        WebDriverWait(browser, PATIENCE, poll_frequency=0.05).until(lambda _: read_lines() == list(lines))
    assert read_lines() == list(lines)


def expect_status(browser, text):
    status = browser.find_element("css selector", "#status")
    WebDriverWait(browser, PATIENCE, poll_frequency=0.05).until(lambda _: status.text == text)


def wait_until_shown(browser, selector):
    element = browser.find_element("css selector", selector)
    WebDriverWait(browser, PATIENCE, poll_frequency=0.05).until(lambda _: element.is_displayed())
    return element


def send(browser, message):
    is_ready = "return document.forms[0].onsubmit != null"
    WebDriverWait(browser, PATIENCE, poll_frequency=0.05).until(lambda _: browser.execute_script(is_ready))
    browser.find_element("css selector", "input").send_keys(message + "\n")


def test_a_reply_is_right_after_a_reload_a_kill_and_stop(workspace, browser, next_reply):
    port = free_port()
    with serving(port):
        browser.get(f"http://127.0.0.1:{port}")
        send(browser, "Hello")
        reply = next_reply()
        reply.put("Good ")
        expect(browser, "Hello", "Good ")
        expect_status(browser, "Writing a reply…")

        browser.refresh()
        expect(browser, "Hello", "Good ")
        reply.put("morn")
        expect(browser, "Hello", "Good morn")

    # The page reconnects by itself, and the model starts again with other words.
    with serving(port):
        reply = next_reply()
        expect(browser, "Hello")
        reply.put("Hi ")
        expect(browser, "Hello", "Hi ")
        reply.put("there!")
        reply.put(None)
        expect(browser, "Hello", "Hi there!")

        send(browser, "Tell me about teapots")
        reply = next_reply()
        reply.put("The first teapots were")
        conversation = ["Hello", "Hi there!", "Tell me about teapots", "The first teapots were"]
        expect(browser, *conversation)
        if picture := os.environ.get("SUPPORT_SCREENSHOT"):
            browser.save_screenshot(picture)

        wait_until_shown(browser, "#stop").click()
        assert "stopped" in wait_until_shown(browser, "#ending").text
        reply.put(" made in China.")
        reply.put(None)
        browser.refresh()
        wait_until_shown(browser, "#ending")
        expect(browser, *conversation)


def test_the_page_shows_the_state_and_then_the_managers_reply(coord, agentcoord, browser, monkeypatch):
    monkeypatch.delenv("ANTHROPIC_API_KEY")
    monkeypatch.delenv("ANTHROPIC_BASE_URL")
    reviewing = "A manager is looking at the refund for your teapot."
    conversation = ["Order 1001 arrived broken", "Let me see if we can refund that."]

    port = free_port()
    with serving(port):
        browser.get(f"http://127.0.0.1:{port}")
        send(browser, conversation[0])
        expect_status(browser, reviewing)
        [request] = eventually(coord.approvals.list)

    with serving(port):
        browser.refresh()
        expect_status(browser, reviewing)
        expect(browser, *conversation, "Waiting for a manager. Run `agentcoord approve` in another terminal.")

        reply = "Sorry! <b>$24.50</b> is on its way."
        agentcoord("approve", request.id, "--by", "manager", "--reply", reply)
        expect(browser, *conversation, reply)
        expect_status(browser, "")
    assert Path("refunds/1001").exists()


def test_replies_stream_through_nginx_before_and_after_a_502(home, browser, next_reply):
    port = free_port()
    with run_nginx(port) as proxy:
        with serving(port):
            browser.get(proxy.url)
            send(browser, "Hello")
            next_reply().put("Good ")
            expect(browser, "Hello", "Good ")

        eventually(proxy.has_refused_a_stream)
        with serving(port):
            next_reply().put("Hi ")
            expect(browser, "Hello", "Hi ")


def test_closed_tabs_give_their_threads_back(home, next_reply):
    port = free_port()
    with serving(port) as server:
        chat_id = urlopen(f"http://127.0.0.1:{port}/chats", b"").read().decode()
        tabs = [open_tab(port, f"/chats/{chat_id}/stream") for _ in range(50)]
        assert count_threads(server) > 50

        for tab in tabs:
            tab.close()
        # The worker and the native module have about a dozen of their own.
        eventually(lambda: count_threads(server) < 40)
