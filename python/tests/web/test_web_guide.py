"""Runs each recipe in the guide to web frameworks, with real servers, through outages and deploys."""

import json
import os
import shutil
import signal
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import urlopen

import psycopg
import pytest
from agentcoord import CoordinationClient
from clients import PATIENCE
from operations import eventually
from ports import free_port
from web_guide import FILES, HOLD, find_command, find_worker_command, list_model_calls, write_files
from web_tools import count_threads, open_browser, open_tab, run_nginx, wait_for_server

# Persistent connections are the hard case, because Django doesn't close them after each run.
DJANGO_SETTINGS = """
INSTALLED_APPS = ["shop"]
MIDDLEWARE = []
DATABASES["default"] = {{
    "ENGINE": "django.db.backends.postgresql", "HOST": "127.0.0.1", "PORT": {port}, "USER": "shop", "NAME": "postgres",
    "CONN_MAX_AGE": None, "CONN_HEALTH_CHECKS": True, "ATOMIC_REQUESTS": True,
}}
"""
DJANGO_MODELS = """
from django.db import models

class Order(models.Model):
    notes = models.TextField()
    summary = models.TextField(null=True)
"""
CARELESS_TEST = """
from django.test import TransactionTestCase

class OrderTest(TransactionTestCase):
    def test_a_view_cannot_reach_the_real_queue(self):
        with self.assertRaisesMessage(RuntimeError, "WorkflowTest"):
            self.client.post("/orders", {"notes": "Tea"})
"""
DJANGO_URLS = """
from django.urls import path
from shop.views import create_order

urlpatterns = [path("orders", create_order)]
"""


class Postgres:
    def __init__(self, directory):
        self.port = free_port()
        self.address = f"shop@127.0.0.1:{self.port}/postgres"
        # PostgreSQL refuses to run as root.
        self._options = {"cwd": directory, "user": "nobody" if os.geteuid() == 0 else None}
        if os.geteuid() == 0:
            shutil.chown(directory, "nobody")
        initdb = ["initdb", "--pgdata=data", "--username=shop", "--auth=trust", "--no-sync", "--no-locale", "-EUTF8"]
        subprocess.run(initdb, check=True, **self._options)

    def start(self):
        command = ["postgres", "-D", "data", "-h", "127.0.0.1", "-p", str(self.port), "-k", "", "-F"]
        self._process = subprocess.Popen(command, **self._options)
        eventually(self._is_ready)

    def _is_ready(self):
        assert self._process.poll() is None
        try:
            return self.query("select 1")
        except psycopg.OperationalError:
            return False

    def stop(self):
        self._process.send_signal(signal.SIGINT)
        self._process.wait()

    def query(self, sql):
        with psycopg.connect(f"postgresql://{self.address}") as connection:
            return connection.execute(sql).fetchall()


@pytest.fixture
def postgres():
    with tempfile.TemporaryDirectory() as directory:
        server = Postgres(directory)
        server.start()
        yield server
        server.stop()


@pytest.fixture
def coord(home, monkeypatch):
    monkeypatch.setenv("NO_PROXY", "127.0.0.1,localhost")
    with CoordinationClient.session("observer") as session:
        yield session


@contextmanager
def running(command, port=None, **options):
    """Yields a process once it's listening. Afterward, this kills whatever is left of it and its children."""
    with subprocess.Popen(command, start_new_session=True, **options) as process:
        try:
            if port:
                wait_for_server(process, port)
            yield process
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)


def shut_down(process):
    process.terminate()
    process.wait(PATIENCE)


def create_orders(port, numbers):
    return [json.load(urlopen(f"http://127.0.0.1:{port}/orders", f"notes=order {n}".encode()))["id"] for n in numbers]


def finish_tasks(coord, count):
    """Returns the failed attempts, once every task has completed."""
    task_ids = [task.id for task in coord.tasks.list()]
    assert [outcome.status for outcome in coord.wait_tasks(task_ids, timeout=PATIENCE)] == ["completed"] * count
    return [attempt for task_id in task_ids for attempt in coord.tasks.get(task_id).failed_attempts]


def start_held_orders(coord, port, numbers):
    """Creates orders, and returns their IDs once each of the worker's four slots is waiting for the model."""
    calls = len(list_model_calls())
    HOLD.touch()
    orders = create_orders(port, numbers)
    eventually(lambda: len(list_model_calls()) == calls + 4)
    return orders


def require_summaries(postgres, table, count):
    rows = postgres.query(f"select notes, summary from {table} order by id")
    assert rows == [(f"order {number}", f"About order {number}") for number in range(count)]


def test_django_survives_a_restart_of_postgres_and_a_deploy(coord, postgres):
    subprocess.run(["django-admin", "startproject", "store", "."], check=True)
    subprocess.run(["python", "manage.py", "startapp", "shop"], check=True)
    with open("store/settings.py", "a") as settings:
        settings.write(DJANGO_SETTINGS.format(port=postgres.port))
    Path("store/urls.py").write_text(DJANGO_URLS)
    Path("shop/models.py").write_text(DJANGO_MODELS)
    write_files("shop/tasks.py", "shop/views.py", "shop/tests.py")
    for command in ["makemigrations", "migrate"]:
        subprocess.run(["python", "manage.py", command], check=True)

    subprocess.run(["python", "manage.py", "test", "--keepdb"], check=True)
    Path("shop/test_careless.py").write_text(CARELESS_TEST)
    subprocess.run(["python", "manage.py", "test", "--keepdb", "shop.test_careless"], check=True)
    assert coord.tasks.list() == []

    port = free_port()
    with running(["gunicorn", "store.wsgi", "--preload", "--workers=2", f"--bind=127.0.0.1:{port}"], port):
        with running(find_worker_command("shop.tasks")) as worker:
            # Each slot has a connection by now, which the restart breaks.
            start_held_orders(coord, port, range(8))
            postgres.stop()
            HOLD.unlink()
            eventually(lambda: any("OperationalError" in (task.error or "") for task in coord.tasks.list()))
            postgres.start()
            finish_tasks(coord, 8)

            start_held_orders(coord, port, range(8, 16))
            # The model stays silent for the whole grace period.
            shut_down(worker)

        assert len(coord.tasks.list(status="pending")) == 8
        HOLD.unlink()
        with running(find_worker_command("shop.tasks")) as worker:
            assert not any(attempt.crashed for attempt in finish_tasks(coord, 16))
            shut_down(worker)

    require_summaries(postgres, "shop_order", 16)


def test_flask_loses_no_write_and_no_thread(coord, postgres, monkeypatch):
    monkeypatch.setenv("FLASK_SQLALCHEMY_DATABASE_URI", f"postgresql+psycopg://{postgres.address}")
    write_files("shop.py", "events.py")
    subprocess.run(["python", "-c", "from shop import *; app.app_context().push(); db.create_all()"], check=True)

    port = free_port()
    gunicorn = [*find_command("gunicorn"), f"--bind=127.0.0.1:{port}"]
    threads = int(gunicorn[gunicorn.index("--threads") + 1])
    with running(gunicorn, port) as server, running(find_worker_command("shop")) as worker:
        [_, order, *_] = start_held_orders(coord, port, range(100))
        path = f"/orders/{order}/stream"
        eventually(lambda: not postgres.query("select 1 from pg_stat_activity where state = 'idle in transaction'"))

        # The second round needs every thread that the first has used.
        for _ in range(2):
            for tab in [open_tab(port, path) for _ in range(threads)]:
                tab.close()

        # A deploy lets the running steps finish, so the stream never starts again.
        with urlopen(f"http://127.0.0.1:{port}{path}", timeout=PATIENCE) as events:
            worker.terminate()
            HOLD.unlink()
            worker.wait(PATIENCE)

            with running(find_worker_command("shop")) as worker:
                lines = events.read().decode().splitlines()
                reasons = {attempt.reason for attempt in finish_tasks(coord, 100)}
                assert reasons == {"ConnectionError: the model is overloaded"}
                shut_down(worker)
        values = [json.loads(line.removeprefix("data:")) for line in lines if line.startswith("data:")]
        assert values == ["About ", "order 1", "completed"]
        require_summaries(postgres, '"order"', 100)

        [(orphan,)] = postgres.query("""insert into "order" (task_key) values ('none') returning id""")
        with pytest.raises(HTTPError, match="404"):
            urlopen(f"http://127.0.0.1:{port}/orders/{orphan}/stream")

        # An open stream doesn't keep the server from stopping.
        [order] = create_orders(port, [100])
        with open_tab(port, f"/orders/{order}/stream"):
            shut_down(server)


def test_fastapi_is_deployed_behind_nginx_while_a_browser_reads(coord, monkeypatch):
    write_files("chat.py", "events.py")
    HOLD.touch()
    port = free_port()
    uvicorn = [*find_command("uvicorn"), "--port", str(port)]

    with run_nginx(port) as proxy, open_browser() as browser:

        def expect(text):
            eventually(lambda: browser.execute_script("return window.reply") == text)

        with running(uvicorn, port) as server:
            task_id = json.load(urlopen(f"{proxy.url}/questions?question=tides", b""))["id"]
            path = f"/questions/{task_id}/stream"
            browser.get(f"{proxy.url}/health")
            browser.execute_script(FILES["follow.js"] + "follow(arguments[0], text => window.reply = text)", path)
            expect("About ")

            with pytest.raises(HTTPError, match="404"):
                urlopen(f"{proxy.url}/questions/0123abcd/stream")
            tabs = [open_tab(proxy.port, path) for _ in range(50)]
            assert count_threads(server) < len(tabs)
            for tab in tabs:
                tab.close()
            shut_down(server)

        task = coord.tasks.get(task_id)
        assert (task.status, task.attempt, list(task.failed_attempts)) == ("pending", 0, [])
        eventually(proxy.has_refused_a_stream)

        monkeypatch.setenv("GREETING", "All about ")
        with running(uvicorn, port) as server:
            expect("All about ")
            HOLD.unlink()
            expect("All about tides")
            assert finish_tasks(coord, 1) == []

            HOLD.touch()
            doomed = json.load(urlopen(f"{proxy.url}/questions?question=storms", b""))["id"]
            follow = FILES["follow.js"] + "follow(arguments[0], text => window.reply = text)"
            browser.execute_script(follow, f"/questions/{doomed}/stream")
            expect("All about ")
            coord.cancel_task(doomed)
            expect("Sorry, something went wrong.")
            shut_down(server)

    assert coord.wait_task(task_id).result() == "All about tides"


def test_fastapi_shows_that_its_worker_has_stopped(coord):
    write_files("chat.py", "events.py")
    blocking_cleanup = "@define(cleanup=lambda task, question, ended: None)"
    Path("chat.py").write_text(FILES["chat.py"].replace("@define()", blocking_cleanup))

    port = free_port()
    with (
        open("log", "w") as log,
        running([*find_command("uvicorn"), "--port", str(port)], port, stderr=log),
        pytest.raises(HTTPError, match="503"),
    ):
        urlopen(f"http://127.0.0.1:{port}/health")
    assert "must be an `async def` function" in Path("log").read_text()
