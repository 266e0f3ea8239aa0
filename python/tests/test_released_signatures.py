"""A release's idempotency keys still match, and its signed votes and audit chain still verify."""

import subprocess
from pathlib import Path

import pytest
from agentcoord import Refused
from recordings import BACKENDS, RELEASES_SINCE_PARKING, finish, restore

pytestmark = [
    pytest.mark.parametrize("backend", BACKENDS),
    pytest.mark.parametrize("release", RELEASES_SINCE_PARKING),
]


@pytest.fixture
def restored(release, backend, home, monkeypatch):
    with restore(release, "keys-and-votes", backend, home, monkeypatch) as coord:
        yield coord


@pytest.fixture
def notes(restored, monkeypatch):
    """What `keys_and_votes.py` has written down. New sessions get its list of approvers."""
    [task] = restored.tasks.list(tags="notes")
    notes = restored.tasks.get(task.id).payload
    Path("approvers").write_text(notes["approvers"])
    monkeypatch.setenv("AGENTCOORD_APPROVERS", str(Path("approvers").resolve()))
    return notes


def create_key(name):
    """Returns the new key's line for a list of approvers."""
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", name], check=True)
    return f"{name} {Path(f'{name}.pub').read_text()}"


def test_repeated_requests_create_nothing(restored, notes):
    tasks = restored.tasks.list()

    finish("data/keys_and_votes.py")

    assert restored.tasks.list() == tasks
    assert len(restored.approvals.list()) == 2
    assert [message.text for message in restored.board.messages(notes["ids"]["thread"])] == [
        "On Friday.",
        "Then I'll wait.",
    ]


def test_a_key_is_refused_for_another_request(restored):
    with pytest.raises(Refused):
        restored.create_task("another", key="grouped")


def test_dependencies_keep_their_order_and_any_order_is_a_repeat(restored, notes):
    parts = [notes["ids"][name] for name in ("first", "second", "third")]
    for order in (parts, parts[::-1]):
        assert restored.create_task("total", tags="total", depends_on=order, key="total") == notes["ids"]["total"]

    # The request named them in another order, which the release didn't store.
    total = restored.claim_task("total")
    assert [outcome.result() for outcome in total.dependency_results()] == ["first", "second", "third"]
    total.complete()


def test_a_stored_signature_counts_toward_the_quorum(notes, agentcoord):
    Path("approvers").write_text(notes["approvers"] + create_key("bob"))

    agentcoord("approve", notes["ids"]["deploy"], "--key", "bob")

    for action in ("deploy", "delete"):
        assert "approved" in agentcoord("--as", "worker", "approvals", "wait", notes["ids"][action])


def test_a_stored_signature_does_not_count_for_another_key(notes):
    Path("approvers").write_text(create_key("ada"))

    command = ["agentcoord", "--json", "--as", "worker", "approvals", "wait", notes["ids"]["delete"]]
    assert "votes_not_verified" in subprocess.run(command, capture_output=True, text=True).stderr


def test_the_audit_chain_continues_from_its_anchor(restored, notes, agentcoord):
    Path("anchor").write_text(notes["anchor"] + "\n")
    entries = restored.audit.read()
    assert entries[-1].reason == "Every quarter"

    restored.log_decision("keys", "rotation", "Every month")

    agentcoord("audit", "verify", "--anchor", "anchor")
    report = restored.audit.verify()
    assert (report.is_valid, report.entries) == (True, len(entries) + 1)
