"""A service on a private Redis server, and the ways in which a person watches it."""

import fcntl
import http.server
import json
import os
import pty
import queue
import struct
import subprocess
import sys
import termios
import threading
import time
import urllib.request
from contextlib import ExitStack, suppress
from pathlib import Path

from clients import PATIENCE
from conftest import free_port, start_redis

TOKEN = "a-token-for-these-tests-0123456789"


def eventually(check):
    """Polls for something that no event announces, and returns it."""
    deadline = time.monotonic() + PATIENCE
    while not (found := check()):
        assert time.monotonic() < deadline
        time.sleep(0.2)
    return found


def data(*arguments):
    return json.loads(subprocess.run(["agentcoord", *arguments, "--json"], stdout=subprocess.PIPE).stdout)["data"]


def on_terminal(*arguments, answer=None, prompt="[y/N] "):
    """Runs a command on an 80 by 24 terminal. If it shows `prompt`, `answer` is called to reply."""
    screen, device = pty.openpty()
    fcntl.ioctl(device, termios.TIOCSWINSZ, struct.pack("4H", 24, 80, 0, 0))
    environment = {**os.environ, "NO_COLOR": "1", "COLUMNS": "80", "LINES": "24"}
    shown = b""
    with subprocess.Popen(["agentcoord", *arguments], stdin=device, stdout=device, stderr=device, env=environment):
        os.close(device)
        with suppress(OSError):
            while chunk := os.read(screen, 4096):
                shown += chunk
                if shown.endswith(prompt.encode()):
                    os.write(screen, f"{answer()}\n".encode())
    os.close(screen)
    return shown.decode().replace("\r", "")


class Service(ExitStack):
    def __init__(self, directory, setenv):
        super().__init__()
        server, self.port = start_redis(directory)
        self.enter_context(server)
        self.callback(server.kill)
        setenv("AGENTCOORD_BACKEND", "redis")
        setenv("AGENTCOORD_REDIS_URL", f"redis://127.0.0.1:{self.port}?namespace=shop")
        setenv("AGENTCOORD_SERVE_TOKEN", TOKEN)
        setenv("AGENTCOORD_STUCK_AFTER", "5s")

    def start(self, *command, **options):
        process = self.enter_context(subprocess.Popen(command, text=True, **options))
        self.callback(process.kill)
        return process

    def start_worker(self, tag):
        return self.start(sys.executable, Path(__file__).parent / "programs/drill_worker.py", tag)

    def redis(self, *command):
        return subprocess.check_output(["redis-cli", "-p", str(self.port), *command], text=True)

    def count_reads(self):
        return int(self.redis("info", "stats").split("keyspace_hits:")[1].split()[0])

    def start_dashboard(self):
        self.address = f"127.0.0.1:{free_port()}"
        server = self.start("agentcoord", "serve", "--address", self.address, stderr=subprocess.PIPE)
        return next(line.strip() for line in server.stderr if line.startswith("http://"))

    def page(self, path):
        request = urllib.request.Request(f"http://{self.address}{path}", headers={"Authorization": f"Bearer {TOKEN}"})
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
            return response.read().decode()

    def start_notify(self):
        """Returns the queue of notifications."""
        received = queue.Queue()

        class Webhook(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                received.put(self.rfile.read(int(self.headers["Content-Length"])).decode())
                self.send_response_only(204)
                self.end_headers()

        server = self.enter_context(http.server.HTTPServer(("127.0.0.1", 0), Webhook))
        threading.Thread(target=server.serve_forever).start()
        self.callback(server.shutdown)
        self.start("agentcoord", "notify", "--webhook", f"http://127.0.0.1:{server.server_port}/", "--details")
        return received
