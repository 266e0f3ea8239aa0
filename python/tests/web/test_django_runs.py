"""A worker sets up Django for each run, without being asked to. Its settings are global, so each test is a program."""

import subprocess
import sys
from pathlib import Path

import pytest
from clients import PATIENCE
from web_guide import write_files

PRELUDE = """
import asyncio, threading
import django
from agentcoord import CoordinationClient, aio
from asgiref.sync import sync_to_async
from django.conf import settings
from django.core.cache import caches
from django.core.cache.backends.locmem import LocMemCache
from django.db import connection, transaction

class Cache(LocMemCache):
    is_closed = False

    def close(self, **options):
        self.is_closed = True

settings.configure(
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "shop.db"}},
    CACHES={"default": {"BACKEND": "__main__.Cache"}},
    SECRET_KEY="test", ROOT_URLCONF="__main__", ALLOWED_HOSTS=["*"],
    MIDDLEWARE=["django.middleware.gzip.GZipMiddleware"],
)
django.setup()
coord = CoordinationClient.session("shop")

def work(handler, **options):
    async def handle(task):
        return await sync_to_async(handler)(task)

    async def main():
        async with aio.CoordinationClient.session("worker") as client:
            return await client.work(handle, until_empty=True, **options)

    return asyncio.run(main()) if CLIENT == "asyncio" else coord.work(handler, until_empty=True, **options)
"""

both_clients = pytest.mark.parametrize("client", ["blocking", "asyncio"])


def run(program, client="blocking"):
    Path("program.py").write_text(f"CLIENT = {client!r}{PRELUDE}{program}")
    subprocess.run([sys.executable, "program.py"], check=True, timeout=PATIENCE)


@both_clients
def test_a_broken_connection_fails_no_later_task(home, client):
    program = """
def query(task):
    connection.cursor().execute("select 1")
    connection.connection.close()

for title in "abc":
    coord.create_task(title, max_attempts=1)
assert work(query).completed == 3
"""
    run(program, client)


def test_a_connection_in_a_transaction_and_a_persistent_one_stay_open(home):
    program = """
seen, block = [], transaction.atomic()

def query(task):
    if task.title == "begin":
        block.__enter__()
    connection.cursor().execute("select 1")
    seen.append(connection.connection)
    if task.title == "end":
        block.__exit__(None, None, None)
        settings.DATABASES["default"]["CONN_MAX_AGE"] = None

coord.create_tasks(["begin", "end", "first", "second"])
assert work(query).completed == 4
assert seen[0] is seen[1] and seen[1] is not seen[2] and seen[2] is seen[3]
"""
    run(program)


@both_clients
def test_each_run_has_a_cache_client_of_its_own(home, client):
    program = """
own, seen, both_are_running = caches["default"], [], threading.Barrier(2)

def read(task):
    seen.append(caches["default"])
    both_are_running.wait(60)

for title in "ab":
    coord.create_task(title, max_attempts=1)
assert work(read, concurrency=2).completed == 2
assert len({own, *seen}) == 3 and caches["default"] is own
assert [cache.is_closed for cache in [own, *seen]] == [False, True, True]
"""
    run(program, client)


def test_the_guides_stream_passes_through_gzip_middleware(home):
    write_files("events.py")
    program = """
from django.http import StreamingHttpResponse
from django.test import Client
from django.urls import path
from events import HEADERS, relay

task = coord.claim_task_by_id(coord.create_task("answer"))
urlpatterns = [path("stream", lambda request: StreamingHttpResponse(relay(coord, task.id, None), headers=HEADERS))]
task.step("write", task.emit, "Well")

response = Client().get("/stream", headers={"Accept-Encoding": "gzip"})
assert b"Well" in next(response.streaming_content)
"""
    run(program)
