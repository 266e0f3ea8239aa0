"""A scripted model for tests of coding agents, on 127.0.0.1: the APIs of Anthropic (Messages), OpenAI (Responses and Chat
Completions) and Google (Gemini).

A script is a list of steps: {"tool": NAME, "input": {...}}, {"tool": NAME, "custom": TEXT} for a free-form call, or a list of
such calls that are made at once. "namespace" names the MCP server of a tool in Codex, and "say" is what the model says before
the call.

The server keeps no state. It finds the next step by counting the calls in the request's own history, and the script by a word
in the first message, so that retries and parallel conversations cannot confuse it.
"""

import json
import threading
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

# The request that this thread is answering, and the server's `split`.
current = threading.local()


def text_of(value):
    """Returns all text inside a content value."""
    if isinstance(value, str):
        return value
    if isinstance(value, list):
        return "\n".join(map(text_of, value))
    if isinstance(value, dict):
        return next((text_of(value[key]) for key in ("text", "content", "parts", "output", "response", "error") if key in value), "")
    return ""


def history(body):
    """Returns the first message, the number of calls so far, and their results."""
    first, calls, results = "", 0, []
    messages = body.get("messages") or body.get("input") or body.get("contents") or []
    for item in messages if isinstance(messages, list) else []:
        kind, content = item.get("type") or "", item.get("content") or item.get("parts")
        calls += len(item.get("tool_calls") or [])
        if item.get("role") == "tool":
            results.append(text_of(content))
        if kind.endswith("_call_output"):
            results.append(text_of(item.get("output")))
        elif kind.endswith("_call"):
            calls += 1
        elif item.get("role") == "user" and not calls:
            first += text_of(content)
        for part in content if isinstance(content, list) else []:
            calls += part.get("type") == "tool_use" or "functionCall" in part
            if part.get("type") == "tool_result":
                results.append(text_of(part.get("content")))
            if "functionResponse" in part:
                results.append(text_of(part["functionResponse"].get("response")))
    return first, calls, results


def prompt_in(scripts, first):
    """Returns the prompt of a conversation. Before it, a hook may have named the prompts of other agents."""
    return max((word for word in scripts if word in first), key=first.rfind, default=None)


def next_step(scripts, first, calls):
    """Returns the calls of the next step; none at the end of the script."""
    script = scripts.get(prompt_in(scripts, first), [])
    for step in script:
        step = step if isinstance(step, list) else [step]
        if calls == 0:
            return step
        calls -= len(step)
    return []


def final_text(body):
    """Returns what the model says at the end. Asked to split a plan, it makes two tasks of the first two lines, unless the
    server has a `split`."""
    tasks = [{"id": n, "title": "Change a file", "lines": [[n, n]], "after": list(range(1, n))} for n in (1, 2)]
    tasks = current.split or tasks
    if "Divide the plan into tasks" in json.dumps(body):
        return json.dumps({"tasks": tasks})
    return "I changed a file.\n\n**DONE:** Change a file" if "# How to end" in json.dumps(body) else "done"


def list_remarks(calls: list[dict[str, Any]]) -> list[str]:
    return [call["say"] for call in calls if "say" in call]


def anthropic(calls, body):
    """Yields the events of an answer of the Messages API."""
    blocks = [{"type": "tool_use", "id": new_id("toolu"), "name": c["tool"], "input": c["input"]} for c in calls]
    blocks = blocks or [{"type": "text", "text": "APPROVE" if "+approve me" in json.dumps(body) else final_text(body)}]
    blocks = [{"type": "text", "text": text} for text in list_remarks(calls)] + blocks
    stop = "tool_use" if calls else "end_turn"
    usage = {"input_tokens": 9, "output_tokens": 9, "cache_creation_input_tokens": 0, "cache_read_input_tokens": 0}
    message = {"id": new_id("msg"), "type": "message", "role": "assistant", "model": body.get("model"), "usage": usage}
    message |= {"content": blocks, "stop_reason": stop, "stop_sequence": None}
    if not body.get("stream"):
        return message
    events = [{"type": "message_start", "message": message | {"content": [], "stop_reason": None}}]
    for index, block in enumerate(blocks):
        if block["type"] == "text":
            start, delta = block | {"text": ""}, {"type": "text_delta", "text": block["text"]}
        else:
            start = block | {"input": {}}
            delta = {"type": "input_json_delta", "partial_json": json.dumps(block["input"])}
        events += [
            {"type": "content_block_start", "index": index, "content_block": start},
            {"type": "content_block_delta", "index": index, "delta": delta},
            {"type": "content_block_stop", "index": index},
        ]
    ending = {"stop_reason": stop, "stop_sequence": None}
    return events + [{"type": "message_delta", "delta": ending, "usage": usage}, {"type": "message_stop"}]


def openai(calls, body):
    """Yields the events of an answer of the Responses API."""
    items = []
    for call in calls:
        item = {"call_id": new_id("call"), "name": call["tool"]}
        if "custom" in call:
            items.append(item | {"type": "custom_tool_call", "id": new_id("ctc"), "input": call["custom"]})
        else:
            item |= {"namespace": call["namespace"]} if "namespace" in call else {}
            items.append(item | {"type": "function_call", "id": new_id("fc"), "arguments": json.dumps(call["input"])})
    text = [{"type": "output_text", "text": final_text(body), "annotations": []}]
    end = {"type": "message", "id": new_id("msg"), "role": "assistant", "status": "completed", "content": text}
    remarks = [end | {"id": new_id("msg"), "content": [text[0] | {"text": said}]} for said in list_remarks(calls)]
    items = remarks + items or [end]
    details = {"input_tokens_details": {"cached_tokens": 0}, "output_tokens_details": {"reasoning_tokens": 0}}
    usage = {"input_tokens": 9, "output_tokens": 9, "total_tokens": 18} | details
    response = {"id": new_id("resp"), "object": "response", "created_at": 0, "model": body.get("model")}
    response |= {"status": "completed", "output": items, "usage": usage}
    if not body.get("stream"):
        return response
    events = [{"type": "response.created", "response": response | {"status": "in_progress", "output": []}}]
    for index, item in enumerate(items):
        added, done = [{"type": f"response.output_item.{what}", "output_index": index, "item": item} for what in ("added", "done")]
        # The frameworks' tests use this model, and get its text a letter at a time.
        if body.get("model") == "scripted" and item["type"] == "message":
            delta = {"type": "response.output_text.delta", "item_id": item["id"], "output_index": index, "content_index": 0}
            events += [added | {"item": item | {"content": []}}, *(delta | {"delta": letter} for letter in item["content"][0]["text"]), done]
        else:
            events += [added, done]
    events.append({"type": "response.completed", "response": response})
    return [event | {"sequence_number": number} for number, event in enumerate(events)]


def chat(calls, body):
    """Yields the chunks of an answer of the Chat Completions API."""
    functions = [{"name": c["tool"], "arguments": json.dumps(c["input"])} for c in calls]
    tools = [{"index": i, "id": new_id("call"), "type": "function", "function": f} for i, f in enumerate(functions)]
    message = {"role": "assistant", "content": "".join(list_remarks(calls)) or None, "tool_calls": tools} if tools else {"role": "assistant", "content": final_text(body)}
    reason = "tool_calls" if tools else "stop"
    usage = {"prompt_tokens": 9, "completion_tokens": 9, "total_tokens": 18}
    head = {"id": new_id("chatcmpl"), "created": 0, "model": body.get("model")}
    if not body.get("stream"):
        choice = {"index": 0, "message": message, "finish_reason": reason}
        return head | {"object": "chat.completion", "choices": [choice], "usage": usage}
    head |= {"object": "chat.completion.chunk"}
    first = head | {"choices": [{"index": 0, "delta": message, "finish_reason": None}]}
    return [first, head | {"choices": [{"index": 0, "delta": {}, "finish_reason": reason}], "usage": usage}, "[DONE]"]


def gemini(calls, body):
    """Returns an answer of the Gemini API. A side request wants a value that fits its schema."""
    config = body.get("generationConfig") or {}
    schema = config.get("responseJsonSchema") or config.get("responseSchema")
    parts = [{"functionCall": {"name": c["tool"], "args": c["input"]}} for c in calls] or [{"text": final_text(body)}]
    parts = [{"text": text} for text in list_remarks(calls)] + parts
    parts = [{"text": json.dumps(fitting(schema))}] if schema else parts
    usage = {"promptTokenCount": 9, "candidatesTokenCount": 9, "totalTokenCount": 18}
    candidate = {"index": 0, "content": {"role": "model", "parts": parts}, "finishReason": "STOP"}
    return {"candidates": [candidate], "usageMetadata": usage, "modelVersion": "fake"}


def fitting(schema):
    """Returns the smallest value that fits a JSON schema."""
    kind = str(schema.get("type", "object")).lower()
    if schema.get("enum"):
        return schema["enum"][0]
    if kind == "object":
        return {key: fitting(value) for key, value in schema.get("properties", {}).items()}
    return {"array": [], "string": "ok", "boolean": False}.get(kind, 1)


# The end of a path, and the answer of its API.
APIS = {
    "/messages": anthropic,
    "/responses": openai,
    "/chat/completions": chat,
    ":generateContent": gemini,
    ":streamGenerateContent": gemini,
}


def new_id(kind):
    return f"{kind}_{uuid.uuid4().hex[:20]}"


def line(event):
    """Returns an event of a stream."""
    if isinstance(event, str):
        return f"data: {event}\n\n"
    name = f"event: {event['type']}\n" if "type" in event else ""
    return f"{name}data: {json.dumps(event)}\n\n"


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def answer(self, data, kind="application/json", status=200, headers=None):
        self.send_response(status)
        for name, value in (headers or {}).items():
            self.send_header(name, value)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    def do_GET(self):
        self.answer(b'{"object": "list", "data": [], "models": []}')

    def do_HEAD(self):
        self.answer(b"")

    def body(self):
        """Reads the request's body, which may come in chunks."""
        if "chunked" not in (self.headers.get("Transfer-Encoding") or ""):
            return self.rfile.read(int(self.headers.get("Content-Length") or 0))
        text = b""
        while size := int(self.rfile.readline().split(b";")[0], 16):
            text += self.rfile.read(size)
            self.rfile.readline()
        self.rfile.readline()
        return text

    def do_POST(self):
        body = json.loads(self.body() or "{}")
        path = self.path.split("?")[0]
        api = next((api for end, api in APIS.items() if path.endswith(end)), None)
        if api is None:
            return self.answer(b'{"input_tokens": 9, "totalTokens": 9}')
        if self.server.refusal:
            status, headers, error = self.server.refusal
            return self.answer(json.dumps({"type": "error", "error": error}).encode(), status=status, headers=headers)
        current.request, current.split = body, self.server.split
        first, calls, results = history(body)
        # Requests without tools ask for a title or a summary.
        step = next_step(self.server.scripts, first, calls) if body.get("tools") else []
        word = prompt_in(self.server.scripts, first)
        if word and len(results) > len(self.server.results.get(word, [])):
            self.server.results[word] = results
        if word and body.get("tools"):
            self.server.tools[word] = body["tools"]
        answer = api(step, body)
        if path.endswith(":streamGenerateContent"):
            answer = [answer]
        if isinstance(answer, dict):
            return self.answer(json.dumps(answer).encode())
        self.answer("".join(map(line, answer)).encode(), "text/event-stream")


def serve(port):
    """Starts the model. Set its `scripts`; `results` has what the tools of each script have answered, and `tools` what was offered."""
    server = ThreadingHTTPServer(("127.0.0.1", port), Handler)
    server.daemon_threads, server.scripts, server.results = True, {}, {}
    # A refusal has the status, the headers and the error with which every request is answered.
    server.tools, server.refusal, server.split = {}, None, None
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server
