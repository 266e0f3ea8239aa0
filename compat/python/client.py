"""An agent that uses each part of the package."""

from __future__ import annotations

import sys
from pathlib import Path

from agentcoord import (
    AgentCoordError,
    CoordinationClient,
    Deadlock,
    Denied,
    InvalidInput,
    LeaseLost,
    LockHeld,
    NotFound,
    Refused,
    SessionEnded,
    Unavailable,
)

KINDS = (Deadlock, Denied, InvalidInput, LeaseLost, LockHeld, NotFound, Refused, SessionEnded, Unavailable)
assert all(issubclass(kind, AgentCoordError) for kind in KINDS)

amber = CoordinationClient.session(
    "amber",
    role="Engineer",
    working_on="keys",
    backend="sqlite",
    namespace="shop",
    directory=".",
    state_dir=Path("state"),
    capabilities=["crypto"],
)
heron = CoordinationClient.session(name="heron", namespace="shop", state_dir="state", redis_url=None)
assert (amber.name, heron.name) == ("amber", "heron")
amber.working_on("rotating keys")

# Locks
with amber.lock_file("a.py", Path("b.py"), intent="rotate keys", ttl=600) as lock:
    assert lock.paths == ["a.py", "b.py"] and isinstance(lock.token, int) and lock.is_held()
    lock.renew(ttl=900)
    with lock.lock_file("a.py"):
        pass
    try:
        heron.lock_file("a.py", wait=0.1)
    except LockHeld as held:
        assert (held.path, held.holder, held.intent) == ("a.py", "amber", "rotate keys") and held.until
    else:
        sys.exit("two agents have one file")
shared = [agent.lock_file("docs/", shared=True) for agent in (amber, heron)]
for lock in shared:
    lock.release()
try:
    shared[0].release()
except LeaseLost as lost:
    assert lost.noun == "lock" and lost.id and lost.owner is None


@amber.locks("{path}", intent="write", wait=1)
def write(path: str, text: str) -> int:
    """Writes a file."""
    return Path(path).write_text(text)


assert write("notes.txt", text="four") == 4 and write.__doc__ == "Writes a file."

# Tasks
first = amber.create_task(
    "Rotate", description="All keys", tags=["ops"], priority=5, payload={"keys": 3}, key="rotate"
)
second = amber.create_task("Tell", depends_on=first, tags="ops")
task = heron.claim_task(tags=["ops"], wait=0, lease=600)
assert task and (task.id, task.title, task.description) == (first, "Rotate", "All keys")
assert (task.payload, task.tags, task.priority, task.attempt) == ({"keys": 3}, ["ops"], 5, 1)
task.progress("half", percent=50)
task.extend(900)
with task.lock_file("keys.txt"):
    pass
task.fail("no access", retry=True)
retried = heron.claim_task("ops", wait=60)
assert retried and retried.id == first and retried.attempt == 2
retried.release()
again = heron.claim_task("ops")
assert again
again.complete({"commit": "abc"})
last = heron.claim_task()
assert last and last.id == second
last.complete()
assert heron.claim_task() is None

# Messages
thread = amber.post_thread("Keys", "Which ones?", priority="high", tags=["ops"], to="@heron")
message = heron.inbox(limit=5)[0]
assert (message.author, message.text, message.thread) == ("agent:amber", "Which ones?", thread)
heron.mark_read(message)
assert heron.inbox() == []
heron.reply(thread, "All of them", to=["human:eve"])

# Approvals and decisions
approval = amber.request_approval(
    "deploy", "Deploy 2.0", payload={"v": 2}, diff="+2.0", quorum=1, expires_in=600, key="deploy-2"
)
try:
    approval.wait(timeout=0)
except Denied as denied:
    assert (denied.status, denied.by, denied.note) == ("pending", None, None)
amber.approvals.vote(approval.id, "approve", by="eve")
approval.wait()
assert amber.log_decision("deploy", "2.0", "All tests pass") == 2

# Refusals
try:
    amber.create_task("", priority=9)
except InvalidInput as invalid:
    assert invalid.field and invalid.allowed and isinstance(invalid, ValueError)
try:
    amber.create_task("Another", key="rotate")
except Refused as refused:
    assert refused.rule == "key_reused"
try:
    amber.reply("ffffffff", "Hello")
except NotFound as missing:
    assert (missing.noun, missing.id) == ("thread", "ffffffff") and isinstance(missing, LookupError)
heron.close()
try:
    heron.create_task("Too late")
except SessionEnded:
    amber.close()
