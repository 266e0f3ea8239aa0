"""What depends on a digest or a signature: idempotency keys, signed votes and the audit log's chain.

`finish` repeats each request, and checks that it creates nothing. The task "notes" holds what a later version needs:
the IDs that the requests returned, Ada's public key, and the audit log's anchor.
"""

import os
import subprocess
import sys
from datetime import timedelta
from pathlib import Path

from agentcoord import CoordinationClient, Task
from command import run

PHASE = sys.argv[1]
# The longest duration that's allowed, because the recorded requests have to stay open.
TEN_YEARS = timedelta(days=3650)


def ask(coord: CoordinationClient, action: str, quorum: int) -> str:
    details = f"+{action}\n"
    request = coord.request_approval(
        action, "Go ahead?", payload={"release": 2}, diff=details, quorum=quorum, expires_in=TEN_YEARS, key=action
    )
    return request.id


def make_requests(coord: CoordinationClient) -> dict[str, str]:
    ids = {name: coord.create_task(name, tags="part", key=name) for name in ("first", "second", "third")}

    # This is neither the order of their creation nor that of their IDs.
    parts = [ids["third"], ids["first"], ids["second"]]
    if parts == sorted(parts):
        parts = [ids["second"], ids["third"], ids["first"]]
    ids["total"] = coord.create_task("total", tags="total", depends_on=parts, key="total")

    ids["grouped"] = coord.create_task(
        "grouped",
        description="Every option is part of the digest.",
        tags=["mail", "billing"],
        priority=5,
        payload={"order": 42},
        key="grouped",
        touches=["src/cart.py"],
        requires=["english"],
        max_attempts=4,
        backoff=7,
        lease=600,
        group="acme",
        group_limit=2,
        cleanup="mail.cleanup",
    )

    ids["deploy"] = ask(coord, "deploy", quorum=2)
    ids["delete"] = ask(coord, "delete", quorum=1)

    ids["thread"] = run("--as", "amber", "-o", "id", "board", "post", "Keys rotate", "On Friday.", "--key", "keys")
    run("--as", "heron", "board", "reply", ids["thread"], "Then I'll wait.", "--key", "waiting")
    return ids


def vote(coord: CoordinationClient, approval_id: str) -> None:
    statement = coord.approvals.statement(approval_id, "approve")
    sign = ["ssh-keygen", "-q", "-Y", "sign", "-n", "agentcoord-approval", "-f", "ada"]
    signature = subprocess.check_output(sign, input=statement, text=True)
    coord.approvals.vote(approval_id, "approve", by="ada", signature=signature)


def complete(task: Task) -> str:
    return task.title


def start() -> None:
    Path("ada").unlink(missing_ok=True)
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "", "-f", "ada"], check=True)
    approvers = f"ada {Path('ada.pub').read_text().strip()}\n"
    Path("approvers").write_text(approvers)
    os.environ["AGENTCOORD_APPROVERS"] = os.path.abspath("approvers")

    with CoordinationClient.session("worker") as coord:
        ids = make_requests(coord)
        coord.work(complete, "part", limit=3)
        vote(coord, ids["deploy"])
        vote(coord, ids["delete"])
        coord.log_decision("keys", "rotation", "Every quarter")

        notes = {"ids": ids, "approvers": approvers, "anchor": run("audit", "anchor", "-")}
        coord.create_task("notes", tags="notes", payload=notes)


def finish() -> None:
    with CoordinationClient.session("worker") as coord:
        [notes] = coord.tasks.list(tags="notes")
        assert make_requests(coord) == coord.tasks.get(notes.id).payload["ids"]


if PHASE == "start":
    start()
else:
    finish()
