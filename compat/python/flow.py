"""A program that uses groups, a pause, a schedule, a limiter and messages."""

from datetime import timedelta

from agentcoord import CoordinationClient, Limiter, NewTask, Pause, RateLimited, Schedule

with CoordinationClient.session("amber") as coord:
    # Groups and pauses
    first = coord.create_task("Greet", tags="chat", group="chat/42")
    coord.create_tasks([NewTask("Answer", tags="chat", group="chat/42", group_limit=1)])
    assert len(coord.tasks.list(group="chat/42")) == 2

    assert coord.pause_tasks(tag="chat", reason="The model is down")
    pauses: list[Pause] = coord.tasks.pauses()
    assert [(pause.tag, pause.group, pause.reason) for pause in pauses] == [("chat", None, "The model is down")]
    assert coord.claim_task("chat") is None
    assert coord.resume_tasks(tag="chat")

    task = coord.claim_task("chat")
    assert task and task.id == first and coord.claim_task("chat") is None

    # Messages
    assert coord.send_to_task(first, {"order": 42}, key="order")
    assert coord.tasks.get(first).unread_messages == [{"order": 42}]
    assert task.receive("order", timeout=60) == {"order": 42}
    task.complete()

    # Schedules
    digest: Schedule = coord.schedule("digest", "0 9 * * 1-5", NewTask("Digest", tags="mail"), zone="Europe/Paris")
    assert (digest.name, digest.cron, digest.zone) == ("digest", "0 9 * * 1-5", "Europe/Paris")
    assert [schedule.name for schedule in coord.schedules()] == ["digest"]
    assert coord.unschedule("digest")

    # Limiters
    limiter: Limiter = coord.limiter("model", per=timedelta(minutes=1), requests=1000, tokens=450_000, burst=5)
    with limiter.take(tokens=500, wait=60) as reservation:
        reservation.used(123)
    limiter.pause(3600)
    try:
        limiter.take(wait=0)
    except RateLimited as limited:
        assert limited.name == "model" and limited.retry_after > 60
    else:
        raise AssertionError("a paused limiter allowed a call")
