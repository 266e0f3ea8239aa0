"""Sessions follow the same settings as the CLI, except in a temporary workspace."""

import asyncio
import json
import os
import pty
import subprocess
import sys

import pytest
from agentcoord import CoordinationClient, Denied, InvalidInput, Refused, TempWorkspace, aio


@pytest.fixture
def repository(home):
    subprocess.run(["git", "init", "--quiet"], check=True)
    (home / ".agentcoord").mkdir()
    return home


def configure(repository, settings, *, approve=True):
    (repository / ".agentcoord/config.toml").write_text(settings)
    if approve:
        person, terminal = pty.openpty()
        os.write(person, b"y\n")
        subprocess.run(["agentcoord", "trust"], stdin=terminal, stderr=terminal, check=True)
        os.close(terminal)
        os.close(person)


@pytest.mark.parametrize("settings", ['namespace = "team"', 'state_dir = ".git/elsewhere"'])
def test_session_shares_the_workspace_of_the_cli(repository, agentcoord, caplog, settings):
    configure(repository, settings)

    with CoordinationClient.session(name="heron") as coord, coord.lock_file("api.py"):
        assert "heron" in agentcoord("locks")

    # An earlier test's background work may still report that its Redis has gone.
    assert [message for message in caplog.messages if "nothing is listening" not in message] == []


def test_asyncio_session_uses_the_redis_from_the_settings(repository, agentcoord, redis):
    configure(repository, f'redis_url = "redis://127.0.0.1:{redis}"')

    async def main():
        async with aio.CoordinationClient.session(name="heron"):
            return json.loads(agentcoord("--json", "agents"))

    agents = asyncio.run(main())
    assert agents["meta"]["backend"] == "redis"
    assert "heron" in json.dumps(agents["data"])


def test_explicit_argument_wins(repository, agentcoord, monkeypatch):
    configure(repository, 'namespace = "team"')
    monkeypatch.setenv("AGENTCOORD_NAMESPACE", "variable")

    with CoordinationClient.session(name="heron", namespace="mine"):
        assert "heron" in agentcoord("--namespace", "mine", "agents")
        assert "heron" not in agentcoord("agents")


def test_unapproved_or_invalid_settings_are_refused(repository):
    configure(repository, 'namespace = "team"', approve=False)
    with pytest.raises(Refused, match="agentcoord trust") as refusal:
        CoordinationClient.session(name="heron")
    assert refusal.value.rule == "not_trusted"

    configure(repository, "namespace = ", approve=False)
    with pytest.raises(InvalidInput, match=r"config\.toml"):
        CoordinationClient.session(name="heron")

    # A session that has opted out doesn't depend on the file.
    CoordinationClient.session(name="heron", use_settings=False).close()


def test_only_a_signed_vote_counts(repository, agentcoord, monkeypatch):
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "ada"], check=True)
    (repository / "approvers").write_text("ada " + (repository / "ada.pub").read_text())
    configure(repository, 'approvers = "approvers"')

    with CoordinationClient.session(name="heron") as coord:
        approval = coord.request_approval("deployment", "Deploy")

        # Without the settings file, the command would cast an unsigned vote.
        configure(repository, "", approve=False)
        subprocess.run(["agentcoord", "approve", approval.id, "--by", "ada"], check=False)
        with pytest.raises(Denied):
            approval.wait(0)

        configure(repository, 'approvers = "approvers"', approve=False)
        monkeypatch.setenv("AGENTCOORD_SIGNING_KEY", "ada")
        agentcoord("approve", approval.id, "--by", "ada")
        approval.wait()


@pytest.mark.parametrize("use_settings", [True, False])
def test_variables_apply_whatever_use_settings_says(home, agentcoord, monkeypatch, use_settings):
    monkeypatch.setenv("AGENTCOORD_NAMESPACE", "team")

    with CoordinationClient.session(name="heron", use_settings=use_settings):
        assert "heron" in agentcoord("agents")


def test_temporary_workspace_ignores_all_settings(repository, tmp_path, monkeypatch):
    configure(repository, 'namespace = "team"', approve=False)
    (tmp_path / "agentcoord").mkdir()
    (tmp_path / "agentcoord/config.toml").write_text("approvers = ")
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.setenv("AGENTCOORD_APPROVERS", "missing")
    monkeypatch.setenv("AGENTCOORD_BACKEND", "redis")
    monkeypatch.setenv("REDIS_URL", "not a URL")
    monkeypatch.setattr("tempfile.tempdir", str(repository))

    with TempWorkspace() as workspace, workspace.session("heron") as coord:
        approval = coord.request_approval("deployment", "Deploy")
        coord.approvals.vote(approval.id, "approve", by="ada")
        approval.wait(0)


def test_creating_a_workspace_in_the_home_directory_is_logged(home, tmp_path, monkeypatch, caplog, redis):
    def count_warnings(**options):
        caplog.clear()
        CoordinationClient.session("cron", **options).close()
        return caplog.text.count("creating a workspace")

    assert count_warnings() == 0

    (tmp_path / "home/.cache").mkdir(parents=True)
    monkeypatch.chdir(tmp_path / "home")
    assert count_warnings(state_dir="state") == 0
    assert count_warnings(redis_url=f"redis://127.0.0.1:{redis}", namespace="cron") == 0
    assert count_warnings() == 1
    assert str(tmp_path / "home/.local/state/agentcoord") in caplog.text
    assert count_warnings() == 0

    assert count_warnings(directory="/") == 1


def test_session_keeps_its_tasks_after_git_init_or_says_where_they_are(home, caplog):
    directories = [home, home / "billing"]
    for directory in directories:
        directory.mkdir(exist_ok=True)
        with CoordinationClient.session("web", directory=directory) as coord:
            coord.create_task(directory.name)
    subprocess.run(["git", "init", "--quiet"], check=True)

    for directory in directories:
        assert "git init" not in caplog.text
        with CoordinationClient.session("worker", directory=directory) as coord:
            assert [task.title for task in coord.tasks.list()] == ["shop"]
    assert "from before `git init`" in caplog.text


def test_durability_is_checked(home, monkeypatch):
    with pytest.raises(InvalidInput, match="process, power"):
        CoordinationClient.session("heron", durability="full")
    monkeypatch.setenv("AGENTCOORD_DURABILITY", "full")
    with pytest.raises(InvalidInput, match="set by AGENTCOORD_DURABILITY"):
        CoordinationClient.session("heron")


SYNC_SPY = """
#include <stdio.h>
int fsync(int fd) { fputs("synced ", stderr); return 0; }
int fdatasync(int fd) { return fsync(fd); }
"""

WRITER = """
import agentcoord, sys
with agentcoord.CoordinationClient.session("heron", backend="sqlite", durability=sys.argv[1]) as coord:
    for _ in range(50):
        coord.create_task("Reply")
"""

if sys.platform == "linux":

    @pytest.mark.parametrize("durability", ["process", "power"])
    def test_only_power_durability_syncs_every_write(home, monkeypatch, durability):
        subprocess.run(["cc", "-shared", "-fPIC", "-o", "spy.so", "-xc", "-"], input=SYNC_SPY, text=True, check=True)
        monkeypatch.setenv("LD_PRELOAD", str(home / "spy.so"))

        writer = subprocess.run([sys.executable, "-c", WRITER, durability], capture_output=True, text=True, check=True)
        assert (writer.stderr.count("synced") >= 50) == (durability == "power")
