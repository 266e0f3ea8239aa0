"""Sessions that follow the repository's settings, and the warning for ones that don't."""

import asyncio
import json
import os
import pty
import subprocess
import sys

import pytest
from agentcoord import CoordinationClient, Denied, InvalidInput, Refused, aio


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

    with CoordinationClient.session(name="heron", use_settings=True) as coord, coord.lock_file("api.py"):
        assert "heron" in agentcoord("locks")

    # An earlier test's background work may still report that its Redis has gone.
    assert [message for message in caplog.messages if "nothing is listening" not in message] == []


def test_asyncio_session_uses_the_redis_from_the_settings(repository, agentcoord, redis):
    configure(repository, f'redis_url = "redis://127.0.0.1:{redis}"')

    async def main():
        async with aio.CoordinationClient.session(name="heron", use_settings=True):
            return json.loads(agentcoord("--json", "agents"))

    agents = asyncio.run(main())
    assert agents["meta"]["backend"] == "redis"
    assert "heron" in json.dumps(agents["data"])


def test_explicit_argument_wins(repository, agentcoord, monkeypatch):
    configure(repository, 'namespace = "team"')
    monkeypatch.setenv("AGENTCOORD_NAMESPACE", "variable")

    with CoordinationClient.session(name="heron", namespace="mine", use_settings=True):
        assert "heron" in agentcoord("--namespace", "mine", "agents")
        assert "heron" not in agentcoord("agents")


def test_unapproved_or_invalid_settings_are_refused(repository):
    configure(repository, 'namespace = "team"', approve=False)
    with pytest.raises(Refused, match="agentcoord trust") as refusal:
        CoordinationClient.session(name="heron", use_settings=True)
    assert refusal.value.rule == "not_trusted"

    configure(repository, "namespace = ", approve=False)
    with pytest.raises(InvalidInput, match=r"config\.toml"):
        CoordinationClient.session(name="heron", use_settings=True)

    # A session that hasn't opted in doesn't depend on the file.
    CoordinationClient.session(name="heron").close()


def test_only_a_signed_vote_counts(repository, agentcoord, monkeypatch):
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "ada"], check=True)
    (repository / "approvers").write_text("ada " + (repository / "ada.pub").read_text())
    configure(repository, 'approvers = "approvers"')

    with CoordinationClient.session(name="heron", use_settings=True) as coord:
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


@pytest.mark.parametrize(
    "key, value",
    [
        ("namespace", "team"),
        ("state_dir", ".git/elsewhere"),
        ("redis_url", "redis://:secret@127.0.0.1:1"),
        ("approvers", "keys"),
    ],
)
def test_session_that_ignores_the_settings_warns_once(repository, caplog, key, value):
    configure(repository, f'{key} = "{value}"', approve=False)

    for _ in range(2):
        CoordinationClient.session(name="heron").close()

    [warning] = caplog.messages
    assert f"`{key}`" in warning
    assert "use_settings=True" in warning
    assert "secret" not in warning


def test_no_warning_about_retention_because_every_session_honours_it(repository, caplog):
    configure(repository, 'retention = "365d"')

    CoordinationClient.session(name="heron").close()

    assert not caplog.records


def test_no_warning_when_the_settings_make_no_difference(repository, agentcoord, caplog):
    configure(repository, 'namespace = "team"\ncheck = "make"\nstate_dir = ".git/agentcoord"')
    CoordinationClient.session(name="heron", namespace="mine").close()
    CoordinationClient.session(name="heron", namespace="team").close()

    configure(repository, 'namespace = "other"')
    CoordinationClient.session(name="heron", use_settings=False).close()

    assert not caplog.records


def test_durability_is_checked_and_never_silently_ignored(repository, caplog, monkeypatch):
    configure(repository, 'durability = "power"')
    with CoordinationClient.session("heron"):
        assert "ignores `durability`" in caplog.text

    with pytest.raises(InvalidInput, match="process, power"):
        CoordinationClient.session("heron", durability="full")
    monkeypatch.setenv("AGENTCOORD_DURABILITY", "full")
    with pytest.raises(InvalidInput, match="process, power"):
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
