"""A replay raises an exception that the handler can't tell from the original."""

import gc
import json
import subprocess
import sys
import threading
import urllib.request
from contextlib import suppress
from decimal import Decimal
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, HTTPServer

import anthropic
import httpx
import openai
import pydantic
import pytest
import requests
from agentcoord import CoordinationClient, Snooze
from agentcoord._workflow.failures.rebuilding import CannotRebuild, rebuild
from agentcoord._workflow.failures.saving import save
from journeys import finish

KEY = "testkey-5f1c9a7be2d04c68"


class Provider(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers.get("content-length", 0)))
        if "hangs-up" in self.path:
            return
        self.send_response(429)
        for header in [("content-type", "application/json"), ("retry-after", "7"), ("set-cookie", f"id={KEY[8:]}")]:
            self.send_header(*header)
        self.end_headers()
        message = f"{KEY} is over its quota" if "echoes" in self.path else "über the quota"
        self.wfile.write(json.dumps({"error": {"message": message, "code": "quota"}}).encode())


@pytest.fixture
def url(monkeypatch):
    monkeypatch.setenv("NO_PROXY", "127.0.0.1")
    with HTTPServer(("127.0.0.1", 0), Provider) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture
def coord(home):
    with CoordinationClient.session("amber", backend="sqlite") as session:
        yield session


def ask_openai(url, key=KEY):
    openai.OpenAI(base_url=url, api_key=key, max_retries=0).chat.completions.create(model="any", messages=[])


def ask_anthropic(url):
    client = anthropic.Anthropic(base_url=url, api_key=KEY, max_retries=0)
    client.messages.create(model="any", max_tokens=1, messages=[])


class Order(pydantic.BaseModel):
    amount: int = pydantic.Field(gt=0)
    items: list[str]
    code: str

    @pydantic.field_validator("code")
    @classmethod
    def refuse(cls, _code):
        raise ValueError("unknown code")


class Declined(Exception):
    def __init__(self, *, amount):
        super().__init__(f"{amount} was declined")
        self.amount, self.status, self.lock = amount, HTTPStatus.PAYMENT_REQUIRED, threading.Lock()


# Pydantic AI's HTTP errors take the name of a base class like this.
DeclinedForNow = type("Declined", (Declined, TimeoutError), {})


def throw(error):
    raise error


def read_response(error):
    return error.response.status_code, error.response.headers["retry-after"], error.response.json(), error.response.text


CASES = {
    "openai": (ask_openai, lambda error: (read_response(error), error.code, error.body, error.status_code)),
    "anthropic": (ask_anthropic, lambda error: (read_response(error), error.message, error.body)),
    "connection": (lambda url: ask_openai(f"{url}/hangs-up"), lambda error: repr(error.__cause__)),
    "httpx": (lambda url: httpx.post(url).raise_for_status(), read_response),
    "requests": (lambda url: requests.post(url).raise_for_status(), read_response),
    "requests connection": (lambda url: requests.post(f"{url}/hangs-up"), repr),
    "urllib": (lambda url: urllib.request.urlopen(url, b""), lambda error: (error.code, error.headers["retry-after"])),
    "pydantic": (lambda _: Order(amount=0, code="x"), lambda error: (error.json(), error.title)),
    "pydantic json": (lambda _: Order.model_validate_json('{"items": 1}'), lambda error: error.errors()),
    "file": (lambda _: open("missing").close(), lambda error: (error.errno, error.filename, error.args)),
    "json": (lambda _: json.loads("{"), lambda error: (error.pos, error.doc)),
    "unicode": (lambda _: b"\xff".decode(), lambda error: (error.object, error.start)),
    "process": (lambda _: subprocess.check_output(["false"]), lambda error: (error.returncode, error.output)),
    "custom": (lambda _: throw(Declined(amount=Decimal("1.10"))), lambda error: (error.amount, error.status.phrase)),
    "namesake": (lambda _: throw(DeclinedForNow(amount=1)), lambda error: error.amount),
    "snooze": (lambda _: throw(Snooze(3, "busy")), lambda error: error.delay),
}
if sys.version_info >= (3, 11):
    from builtins import ExceptionGroup

    CASES["group"] = (lambda _: throw(ExceptionGroup("both", [KeyError(1), OSError(2, "no")])), repr)


@pytest.mark.parametrize("case", CASES)
def test_a_replayed_exception_is_like_the_original(coord, url, case):
    function, inspect = CASES[case]
    calls, seen = [], []

    def handle(task):
        try:
            task.step("ask", lambda: (calls.append(case), function(url)))
        except Exception as error:
            seen.append((type(error), str(error), inspect(error)))
        task.approval("go-on", "Go on")

    task = finish(coord, handle)
    assert (task.status, task.error, calls) == ("completed", None, [case])
    original, replayed = seen
    assert replayed == original


class QuotaError(Exception):
    pass


class OwnClient:
    """Like OpenAI's client, it's the only place that says which text is the key."""

    def __init__(self):
        self.api_key = KEY

    def ask(self):
        raise QuotaError(f"{KEY} is over its quota")


def test_no_api_key_reaches_storage(coord, home, url):
    functions = [
        lambda: ask_openai(f"{url}/echoes"),
        lambda: ask_openai(url, f"{KEY}\n"),
        lambda: ask_anthropic(f"{url}/echoes"),
        lambda: httpx.post(url, params={"key": KEY}).raise_for_status(),
        lambda: requests.post(url, params={"api_key": KEY}).raise_for_status(),
        OwnClient().ask,
        lambda: Order(api_key=KEY),
        lambda: json.loads(f'{{"api_key": "{KEY}",'),
        lambda: subprocess.check_call(["false", f"Authorization: Bearer {KEY}"]),
    ]

    def handle(task):
        for number, function in enumerate(functions):
            with suppress(Exception):
                task.step(f"ask-{number}", function)
        task.approval("go-on", "Go on")
        task.step("escapes", functions[0])

    # Each retry would wait for as long as the response asks.
    assert "[redacted] is over its quota" in finish(coord, handle, coord.create_task("job", max_attempts=1)).error
    # Closing the database in this process would drop SQLite's locks.
    stored = subprocess.check_output(["find", home.parent, "-type", "f", "-exec", "cat", "{}", "+"])
    assert b"HTTPStatusError" in stored
    assert KEY[8:].encode() not in stored


@pytest.mark.parametrize("missing", ["class", "attribute"])
def test_a_failure_that_cannot_be_rebuilt_is_refused(coord, missing):
    calls, classes = [], []

    def charge():
        calls.append("charge")
        raise classes[-1](amount=1)

    def handle(task):
        classes.append(type("Local", (Declined,), {}) if missing == "class" else Declined)
        try:
            task.step("charge", charge)
        except classes[-1] as error:
            assert not error.lock.locked()
        task.approval("go-on", "Go on")

    def fixed(task):
        with suppress(Declined):
            task.step("charge", charge)

    task = finish(coord, handle)
    assert (task.status, len(calls)) == ("failed", 1) and "inside the step" in task.error
    if missing == "attribute":
        coord.retry_task(task.id)
        assert (finish(coord, fixed, task.id).status, len(calls)) == ("completed", 1)


def test_a_class_that_is_gone_is_not_replaced_by_its_namesake():
    saved = save(type("Declined", (Exception,), {})(), is_brief=False)
    gc.collect()
    with pytest.raises(CannotRebuild):
        rebuild(saved, pytest.fail)


def test_a_replayed_exception_can_be_saved_again():
    class Busy(Exception):
        def __str__(self):
            return f"locked: {self.args[0].locked()}"

    error = Busy(threading.Lock())
    for _ in range(3):
        error = rebuild(save(error, is_brief=False), pytest.fail)
        assert isinstance(error, Busy) and str(error) == "locked: False"


def test_a_withheld_header_does_not_read_as_absent(coord, url):
    def handle(task):
        try:
            task.step("ask", lambda: httpx.post(url).raise_for_status())
        except httpx.HTTPStatusError as error:
            error.response.headers.get("Set-Cookie")
        task.approval("go-on", "Go on")

    assert "uses `Set-Cookie`" in finish(coord, handle).error


def test_large_error_pages_do_not_fill_the_log(coord):
    response = httpx.Response(404, content=b"x" * 60_000, request=httpx.Request("GET", "http://localhost/"))

    def handle(task):
        for number in range(150):
            try:
                task.step(f"page-{number}", response.raise_for_status)
            except httpx.HTTPStatusError as error:
                assert error.response.status_code == 404
        task.approval("go-on", "Go on")

    assert finish(coord, handle).status == "completed"


@pytest.mark.parametrize("name", [["this", "Error"], ["subprocess", "Popen"]])
def test_stored_data_cannot_import_or_call_anything(name):
    saved = {"text": "", "args": ["true"], "slots": {}, "fields": {}, "cause": None}
    with pytest.raises(CannotRebuild):
        rebuild(json.dumps(["exception", name, saved]), pytest.fail)
    assert "this" not in sys.modules
