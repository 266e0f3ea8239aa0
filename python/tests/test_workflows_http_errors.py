"""The errors of HTTP clients replay in a fresh process, and the secrets in their URLs aren't stored."""

import json
import subprocess
import sys
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import httpx
import pytest
import requests
from agentcoord._workflow.failures.rebuilding import rebuild
from agentcoord._workflow.failures.saving import save
from clients import PATIENCE
from journeys import finish
from ports import free_port

PROGRAM = Path(__file__).parent / "programs" / "failing_requests.py"
SECRET = "Zq7Lm2Xw9Rt4Yp8Kd3Vn6Bc1"


class Service(BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers.get("content-length", 0)))
        if "hangs-up" in self.path:
            return
        if "stalls" in self.path:
            # This returns once the client has given up.
            self.rfile.read()
            return

        self.send_response(404, "Nothing Here")
        self.end_headers()
        is_dynamodb = "x-amz-target" in self.headers
        self.wfile.write(
            b'{"__type": "ResourceNotFoundException"}' if is_dynamodb else b"<Error><Code>NoSuchKey</Code></Error>"
        )

    do_POST = do_GET


@pytest.fixture
def url(monkeypatch):
    for name in ("NO_PROXY", "no_proxy"):
        monkeypatch.setenv(name, "127.0.0.1")
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    with HTTPServer(("127.0.0.1", 0), Service) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture
def closed_port(url):
    return f"http://127.0.0.1:{free_port()}"


def catch(function, *args, **options):
    with pytest.raises((httpx.HTTPError, requests.RequestException)) as caught:
        function(*args, **options).raise_for_status()
    return caught.value


@pytest.mark.parametrize("workspace", ["sqlite"], indirect=True)
def test_a_fresh_process_logs_the_same_about_caught_errors(coord, url, closed_port):
    def run_worker():
        output = subprocess.check_output([sys.executable, PROGRAM, url, closed_port], timeout=PATIENCE)
        assert output, coord.tasks.get(task).error
        return json.loads(output)

    task = coord.create_task("job")
    original = run_worker()
    coord.send_to_task(task, "continue")

    assert (len(original), len(original["generated"])) == (8, 2)
    assert run_worker() == original
    assert coord.tasks.get(task).status == "completed"


@pytest.mark.parametrize(
    ("send", "path", "variable", "kept"),
    [
        # These errors don't quote the URL.
        (httpx.post, f"/hangs-up/{SECRET}", None, "/[redacted]"),
        (requests.post, f"/hangs-up?code={SECRET}", None, "/[redacted]"),
        (lambda url: requests.post(url, timeout=(None, 0.01)), f"/stalls/{SECRET}", None, "/[redacted]"),
        # These do.
        (httpx.post, f"/orders?api_key={SECRET}", None, "/orders?api_key=[redacted]"),
        (httpx.post, f"/hooks/{SECRET}", f"/hooks/{SECRET}", "/[redacted]"),
        (requests.post, f"/hooks/{SECRET}?wait=1", f"/hooks/{SECRET}", "/[redacted]?wait=1"),
        (requests.post, f"/hook?code={SECRET}", f"/hook?code={SECRET}", "/[redacted]"),
        (requests.post, "/v1/orders", "/v1/orders", "/v1/orders"),
        (requests.post, "/deployments/production/v1/chat", "/deployments/production/v1", None),
    ],
)
def test_a_saved_request_has_no_secret_in_its_url(url, monkeypatch, send, path, variable, kept):
    if variable:
        monkeypatch.setenv("SHOP_URL", url + variable)
    error = catch(send, url + path)

    # A replayed exception is saved again if it escapes from an enclosing step.
    for _ in range(2):
        saved = save(error, is_brief=False)
        error = rebuild(saved, pytest.fail)
        assert SECRET not in saved
        assert (error.request.method, str(error.request.url)) == ("POST", url + (kept or path))


def test_a_requests_login_headers_and_body_are_not_saved(url):
    address = url.replace("//", f"//ada:{SECRET}@") + "/hangs-up"
    saved = save(catch(httpx.post, address, headers={"x-pin": SECRET}, content=SECRET), is_brief=False)
    assert SECRET not in saved

    request = rebuild(saved, pytest.fail).request
    for name in ("headers", "content"):
        with pytest.raises(pytest.fail.Exception, match=f"request.{name}"):
            len(getattr(request, name))


def test_a_webhook_stays_out_of_a_tasks_error(coord, closed_port, monkeypatch):
    webhook = f"{closed_port}/services/{SECRET}"
    monkeypatch.setenv("SLACK_WEBHOOK_URL", webhook)

    def handle(task):
        with suppress(requests.ConnectionError):
            task.step("first", requests.post, webhook)
        task.approval("go-on", "Go on")
        task.step("second", requests.post, webhook)

    assert "with url: /[redacted] (" in finish(coord, handle).error


def test_the_audit_log_has_no_part_of_an_error(coord, agentcoord, url, closed_port):
    for server in (url, closed_port):
        task = coord.create_task("job", max_attempts=1)
        failed = finish(coord, lambda _, server=server: requests.post(f"{server}/{SECRET}").raise_for_status(), task)
        assert SECRET in failed.error

    task = coord.create_task("job")
    agentcoord("--as", "ben", "tasks", "claim")
    agentcoord("--as", "ben", "tasks", "fail", task, "--no-retry", "-m", f"curl {url}/{SECRET} failed")
    assert SECRET in coord.tasks.get(task).error

    log = agentcoord("audit", "export")
    assert (log.count("dead_letter"), log.count(url), log.count(SECRET)) == (3, 0, 0)
    agentcoord("audit", "verify")
