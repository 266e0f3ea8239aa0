"""Runs a worker, and serves a page that streams its replies: `python web.py [PORT]`.

There's no sign-in, so it only listens on this machine.
"""

import json
import sys
from contextlib import suppress
from functools import partial
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread
from typing import Any

from agent import support
from agentcoord import Chunk, CoordinationClient, InvalidInput, NotFound, Refused
from chat import read_transcript

PAGE = Path(__file__).with_name("page.html")
# A server only notices that a tab has been closed when it writes to it.
KEEP_ALIVE_SECONDS = 5


def format_event(chunk: Chunk | None) -> str:
    if chunk is None:
        return ": keep-alive\n\n"
    data = json.dumps({"step": chunk.step, "value": chunk.value})
    return f"id: {chunk.cursor}\nevent: {chunk.kind}\ndata: {data}\n\n"


class Handler(BaseHTTPRequestHandler):
    def __init__(self, coord: CoordinationClient, *args: Any) -> None:
        self.coord = coord
        super().__init__(*args)

    def do_GET(self) -> None:
        try:
            self.route(self.path.split("/")[1:])
        except (InvalidInput, NotFound):
            self.send_error(HTTPStatus.NOT_FOUND)
        except Refused:
            self.send_error(HTTPStatus.CONFLICT, "This chat has ended")

    do_POST = do_GET

    def route(self, path: list[str]) -> None:
        match self.command, path:
            case "GET", [""]:
                self.reply(PAGE.read_text(), "text/html; charset=utf-8")
            case "POST", ["chats"]:
                self.reply(support.enqueue())
            case "GET", ["chats", chat_id]:
                self.reply(json.dumps(self.describe(chat_id)), "application/json")
            case "GET", ["chats", chat_id, "stream"]:
                self.send_stream(self.coord.tasks.get(chat_id).id)
            case "POST", ["chats", chat_id, "messages"]:
                self.coord.send_to_task(chat_id, self.rfile.read(int(self.headers["Content-Length"])).decode())
                self.reply("")
            case "POST", ["chats", chat_id, "stop"]:
                self.coord.cancel_task(chat_id, "the customer pressed Stop")
                self.reply("")
            case _:
                self.send_error(HTTPStatus.NOT_FOUND)

    def describe(self, chat_id: str) -> dict[str, object]:
        outcome = self.coord.wait_task(chat_id, timeout=0)
        ending = None
        if outcome.is_finished:
            ending = outcome.result() if outcome.is_completed else "This chat was stopped."
        state = self.coord.tasks.get(chat_id).state
        return {"lines": read_transcript(self.coord, chat_id), "state": state, "ending": ending}

    def send_stream(self, chat_id: str) -> None:
        # A browser that reconnects sends the ID of the last event that it got.
        with self.coord.stream(chat_id, after=self.headers["Last-Event-ID"]) as stream, suppress(ConnectionError):
            self.reply("retry: 500\n\n", "text/event-stream")
            while not stream.has_ended:
                self.wfile.write(format_event(stream.next(timeout=KEEP_ALIVE_SECONDS)).encode())
            self.wfile.write(b"event: end\ndata: {}\n\n")

    def reply(self, body: str, content_type: str = "text/plain") -> None:
        self.send_response(HTTPStatus.OK)
        self.send_header("Content-Type", content_type)
        self.send_header("Cache-Control", "no-cache")
        # Otherwise, nginx would hold a stream's events back until its buffer was full.
        self.send_header("X-Accel-Buffering", "no")
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, format: str, *args: Any) -> None:
        pass


def main() -> None:
    port = int(sys.argv[1]) if len(sys.argv) > 1 else 8000
    with CoordinationClient.session("support") as coord, suppress(KeyboardInterrupt):
        server = ThreadingHTTPServer(("127.0.0.1", port), partial(Handler, coord))
        Thread(target=server.serve_forever, daemon=True).start()
        print(f"Open http://127.0.0.1:{port}", flush=True)
        coord.work([support], concurrency=8)


if __name__ == "__main__":
    main()
