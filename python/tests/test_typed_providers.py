"""The methods of Anthropic's and OpenAI's SDKs work as steps."""

import json
import threading
from datetime import date
from http.server import BaseHTTPRequestHandler, HTTPServer
from operator import attrgetter

import anthropic
import openai
import pytest
from agentcoord import Fatal, TempWorkspace, aio
from clients import async_test
from pydantic import BaseModel, Field

# An SDK's own `parse` warns about content that it doesn't know.
pytestmark = pytest.mark.filterwarnings("ignore:Pydantic serializer warnings")


class Trip(BaseModel):
    start: date = Field(alias="from")


TEXT = '{"from": "2030-01-02"}'
TRIP = Trip.model_validate_json(TEXT)
BLOCKS = [{"type": "text", "text": TEXT}, {"type": "tool_use", "id": "t", "name": "book", "input": {"parsed": 1}}]

# None of these would pass validation: they lack required fields, and have values that the SDKs don't know yet.
ANSWERS = {
    "/v1/messages": {"role": "assistant", "stop_reason": "new", "content": [*BLOCKS, {"type": "new", "size": 1}]},
    "/chat/completions": {
        "cost": 0.5,
        "choices": [{"finish_reason": "new", "message": {"role": "assistant", "content": TEXT}}],
    },
    "/responses": {
        "text": {"format": {"type": "json_schema", "name": "Trip", "schema": {"type": "object"}}},
        "output": [{"type": "message", "content": [{"type": "output_text", "text": TEXT}]}],
    },
}
CHAT = {"model": "mock", "max_tokens": 9, "messages": []}
CALLS = {
    "messages.create": (CHAT, lambda reply: reply.content[0].text),
    "messages.parse": ({**CHAT, "output_format": Trip}, lambda reply: reply.parsed_output),
    "chat.completions.create": (CHAT, lambda reply: reply.choices[0].message.content),
    "chat.completions.parse": ({**CHAT, "response_format": Trip}, lambda reply: reply.choices[0].message.parsed),
    "responses.create": ({"model": "mock"}, lambda reply: reply.output_text),
    "responses.parse": ({"model": "mock", "text_format": Trip}, lambda reply: reply.output_parsed),
}


class Provider(BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.requests.append(json.loads(self.rfile.read(int(self.headers["content-length"]))))
        self.send_response(200)
        self.send_header("content-type", "application/json")
        self.send_header("request-id", "req_1")
        self.send_header("x-request-id", "req_1")
        self.end_headers()
        self.wfile.write(json.dumps(ANSWERS[self.path]).encode())


@pytest.fixture
def provider(home):
    with HTTPServer(("127.0.0.1", 0), Provider) as server:
        server.requests = []
        server.options = {"base_url": f"http://127.0.0.1:{server.server_port}", "api_key": "mock"}
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield server
        server.shutdown()


@pytest.fixture
def coord(home):
    with TempWorkspace() as workspace, workspace.session("amber") as session:
        session.create_task("ask")
        yield session


def check_reply(method, reply, direct):
    assert CALLS[method][1](reply) == (TRIP if method.endswith("parse") else TEXT)
    assert reply.to_dict() == direct.to_dict()
    assert reply._request_id == "req_1"


@pytest.mark.parametrize("method", CALLS)
def test_a_response_is_paid_for_once(coord, provider, caplog, method):
    client = anthropic.Anthropic if method.startswith("messages") else openai.OpenAI
    function, options = attrgetter(method)(client(**provider.options)), CALLS[method][0]
    direct = function(**options)

    for _ in range(2):
        task = coord.claim_task()
        check_reply(method, task.step("ask", function, **options), direct)
        task.release()
    assert len(provider.requests) == 2 and not caplog.messages


@pytest.mark.parametrize("method", CALLS)
@async_test
async def test_an_asynchronous_response_is_paid_for_once(provider, caplog, method):
    cls = anthropic.AsyncAnthropic if method.startswith("messages") else openai.AsyncOpenAI
    async with cls(**provider.options) as client, aio.TempWorkspace().session("amber") as coord:
        function, options = attrgetter(method)(client), CALLS[method][0]
        direct = await function(**options)

        await coord.create_task("ask")
        for _ in range(2):
            task = await coord.claim_task()
            check_reply(method, await task.step("ask", function, **options), direct)
            await task.release()
    assert len(provider.requests) == 2 and not caplog.messages


def test_a_parsed_response_is_a_payload_without_a_warning(coord, provider, caplog):
    reply = openai.OpenAI(**provider.options).chat.completions.parse(**CHAT, response_format=Trip)
    coord.claim_task()
    coord.create_task("book", payload=reply)

    again = coord.claim_task().payload_as(openai.types.chat.ParsedChatCompletion[Trip])
    check_reply("chat.completions.parse", again, reply)
    assert not caplog.messages


def test_saved_content_is_sent_back_unchanged(coord, provider):
    create = anthropic.Anthropic(**provider.options).messages.create

    def think() -> list[anthropic.types.ContentBlock]:
        return create(**CHAT).content[:2]

    task = coord.claim_task()
    for content in [task.step("whole", create, **CHAT).content[:2], task.step("blocks", think)]:
        create(**CHAT | {"messages": [{"role": "assistant", "content": content}]})
        assert provider.requests[-1]["messages"][0]["content"] == BLOCKS


def test_a_stream_is_refused_before_it_is_paid_for(coord, provider):
    with pytest.raises(Fatal, match="a stream can't be saved"):
        coord.claim_task().step("ask", openai.OpenAI(**provider.options).responses.create, stream=True)
    assert not provider.requests
