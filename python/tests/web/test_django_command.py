"""`agentcoord worker` sets up Django before it imports the modules, which can then import models."""

from agentcoord import CoordinationClient
from worker_command import add, finish, serving, write

SETTINGS = """
INSTALLED_APPS = ["django.contrib.contenttypes"]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "shop.db"}}
"""
JOBS = """
from agentcoord import define
from asgiref.sync import sync_to_async
from django.conf import settings
from django.contrib.contenttypes.models import ContentType
from django.db import connection

def query_and_break():
    [answer] = connection.cursor().execute("select 1").fetchone()
    connection.connection.close()
    return answer

@define()
def blocking(task): return query_and_break()

@define()
async def awaiting(task): return await sync_to_async(query_and_break)()
"""


def test_both_kinds_get_working_connections(home, monkeypatch):
    write("config.py", SETTINGS)
    write("jobs.py", JOBS)
    monkeypatch.setenv("DJANGO_SETTINGS_MODULE", "config")

    with CoordinationClient.session("lead") as lead, serving("jobs"):
        tasks = [add(lead, name, max_attempts=1) for name in ["blocking", "awaiting"] * 2]
        assert [finish(lead, task) for task in tasks] == [1] * 4
