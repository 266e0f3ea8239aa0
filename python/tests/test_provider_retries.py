"""A model's provider decides whether and when a step or a task is retried."""

import threading
import time
import urllib.request
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, HTTPServer

import anthropic
import httpx
import openai
import pytest
import requests
from agentcoord import CoordinationClient, Snooze, step
from journeys import finish, run_once

HOUR = 3600


class Provider(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers.get("content-length", 0)))
        self.server.requests += 1
        self.send_response(self.server.status)
        for header in self.server.headers.items():
            self.send_header(*header)
        self.end_headers()

        error = b'{"type": "error", "error": {"type": "invalid_request_error", "message": "no"}}'
        self.wfile.write(b"event: error\ndata: " + error + b"\n\n" if self.server.status == 200 else error)


@pytest.fixture
def provider(monkeypatch):
    monkeypatch.setenv("NO_PROXY", "127.0.0.1")
    with HTTPServer(("127.0.0.1", 0), Provider) as server:
        server.url = f"http://127.0.0.1:{server.server_port}"
        server.status, server.headers, server.requests = 429, {}, 0
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def coord(home):
    with CoordinationClient.session("amber", backend="sqlite") as session:
        yield session


def ask_openai(url):
    client = openai.OpenAI(base_url=url, api_key="test", max_retries=0)
    list(client.chat.completions.create(model="any", messages=[], stream=True))


def ask_anthropic(url):
    client = anthropic.Anthropic(base_url=url, api_key="test", max_retries=0)
    list(client.messages.create(model="any", max_tokens=1, messages=[], stream=True))


def ask_through_wrapper(url):
    try:
        ask_openai(url)
    except openai.APIError as error:
        raise RuntimeError("the model has failed") from error


def post_with_httpx(url):
    httpx.post(url).raise_for_status()


def post_with_requests(url):
    requests.post(url).raise_for_status()


def post_with_urllib(url):
    urllib.request.urlopen(url, b"")


MODELS = [ask_openai, ask_anthropic, ask_through_wrapper]
CLIENTS = [*MODELS, post_with_httpx, post_with_requests, post_with_urllib]


def attempt(coord, handler):
    task_id = coord.create_task("job", backoff=0.001)
    run_once(coord, handler)
    return coord.tasks.get(task_id)


def count_hours_to_retry(task):
    assert task.status in ("pending", "scheduled"), task
    return round((task.scheduled_for.timestamp() - time.time()) / HOUR) if task.scheduled_for else 0


def raise_after_a_wait(ask, url):
    """Returns a handler whose second run ends with a rebuilt exception."""

    def handle(task):
        try:
            task.step("ask", ask, url)
        except Exception as error:
            caught = error
        task.approval("go-on", "Give up")
        raise caught

    return handle


def attempt_with_replay(coord, handler):
    task = attempt(coord, handler)
    [request] = coord.approvals.list(status="pending")
    coord.approvals.vote(request.id, "approve", by="ada")
    run_once(coord, handler)
    return coord.tasks.get(task.id)


@pytest.mark.parametrize(
    ("status", "advice", "is_retried"),
    [
        *[(status, None, False) for status in (400, 404, 413, 422)],
        *[(status, None, True) for status in (200, 401, 403, 408, 409, 429, 500)],
        (400, "true", True),
        (429, "false", False),
        *[(status, "false", True) for status in (200, 401, 503)],
    ],
)
@pytest.mark.parametrize("ask", [ask_openai, ask_anthropic])
def test_the_response_decides_whether_a_task_is_retried(coord, provider, ask, status, advice, is_retried):
    provider.status, provider.headers = status, {"x-should-retry": advice} if advice else {}
    task = attempt(coord, lambda task: task.step("ask", ask, provider.url))
    assert task.error
    assert (task.status != "failed") == is_retried


@pytest.mark.parametrize("ask", MODELS)
def test_a_refused_step_gets_no_further_tries(coord, provider, ask):
    provider.status = 400
    assert attempt(coord, lambda _: step(retries=1)(ask)(provider.url)).status == "failed"
    assert provider.requests == 1


@pytest.mark.parametrize("ask", MODELS)
def test_a_replayed_refusal_fails_the_task(coord, provider, ask):
    provider.status = 400
    assert attempt_with_replay(coord, raise_after_a_wait(ask, provider.url)).status == "failed"
    assert provider.requests == 1


def test_another_services_404_is_still_retried(coord, provider):
    provider.status = 404
    assert count_hours_to_retry(attempt(coord, lambda _: post_with_httpx(provider.url))) == 0


def test_a_handler_can_catch_a_refusal(coord, provider):
    def handle(task):
        try:
            task.step("ask", ask_openai, provider.url)
        except openai.BadRequestError:
            return "too long"

    provider.status = 400
    assert finish(coord, handle).status == "completed"


def test_a_handler_can_snooze_because_of_a_refusal(coord, provider):
    def handle(task):
        try:
            task.step("ask", ask_openai, provider.url)
        except openai.NotFoundError as error:
            raise Snooze(HOUR, "the model is still being trained") from error

    provider.status = 404
    assert count_hours_to_retry(attempt(coord, handle)) == 1


@pytest.mark.parametrize("ask", CLIENTS)
def test_a_task_waits_for_retry_after(coord, provider, ask):
    provider.headers = {"Retry-After": 2 * HOUR}
    assert count_hours_to_retry(attempt(coord, lambda task: task.step("ask", ask, provider.url))) == 2


@pytest.mark.parametrize("ask", CLIENTS)
def test_a_task_waits_for_a_replayed_retry_after(coord, provider, ask):
    provider.headers = {"Retry-After": 2 * HOUR}
    assert count_hours_to_retry(attempt_with_replay(coord, raise_after_a_wait(ask, provider.url))) == 2
    assert provider.requests == 1


def test_a_steps_own_retry_waits_for_retry_after(coord, provider):
    provider.headers = {"Retry-After": 2 * HOUR}
    assert count_hours_to_retry(attempt(coord, lambda _: step(retries=1)(ask_openai)(provider.url))) == 2
    assert provider.requests == 1


def test_a_task_that_is_failed_by_hand_waits_for_retry_after(coord, provider):
    provider.headers = {"Retry-After": 2 * HOUR}
    task_id = coord.create_task("job", backoff=0.001)
    task = coord.claim_task()
    with pytest.raises(openai.RateLimitError) as limited:
        ask_openai(provider.url)
    task.fail(limited.value, retry=True)
    assert count_hours_to_retry(coord.tasks.get(task_id)) == 2


@pytest.mark.parametrize(
    ("headers", "hours"),
    [
        ({"retry-after-ms": 3000 * HOUR, "retry-after": HOUR}, 3),
        ({"retry-after-ms": "soon", "retry-after": HOUR}, 1),
        ({"retry-after": "1e300"}, 24),
        *[({"retry-after": text}, 0) for text in ("", "soon", "-5", "nan", "inf", formatdate(0, usegmt=True))],
    ],
)
def test_the_forms_of_retry_after(coord, provider, headers, hours):
    provider.headers = headers
    assert count_hours_to_retry(attempt(coord, lambda _: post_with_httpx(provider.url))) == hours


def test_retry_after_can_be_a_date(coord, provider):
    provider.headers = {"retry-after": formatdate(time.time() + 2 * HOUR, usegmt=True)}
    assert count_hours_to_retry(attempt(coord, lambda _: post_with_httpx(provider.url))) == 2
