"""Topics, messages that don't fit, and sending to a key."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from itertools import count

import pytest
from agentcoord import NoMessage, define
from agentcoord.testing import AsyncWorkflowTest, WorkflowTest
from clients import async_test


def drain(coord, handler):
    while coord.tasks.list(status="pending"):
        coord.work(handler, limit=1)


def test_each_topic_has_its_own_order(coord):
    def handle(task):
        return [task.receive(f"message {n}", topic=topic) for n, topic in enumerate(["b", None, "a", "b", "a"])]

    task_id = coord.create_task("topics")
    for message, topic in [("a1", "a"), ("b1", "b"), ("a2", "a"), ("b2", "b")]:
        coord.send_to_task(task_id, message, topic=topic)
    drain(coord, handle)
    coord.send_to_task(task_id, "c1", topic="c")
    assert coord.tasks.get(task_id).status == "scheduled"

    coord.send_to_task(task_id, "plain")
    drain(coord, handle)
    assert coord.tasks.get(task_id).result == ["b1", "plain", "a1", "b2", "a2"]


def test_a_message_that_does_not_fit_stops_the_task_until_it_is_discarded(coord):
    def handle(task):
        return task.receive_as(int, "amount")

    task_id = coord.create_task("refund")
    for message in ["lots", 40]:
        coord.send_to_task(task_id, message)
    drain(coord, handle)
    stopped = coord.tasks.get(task_id)
    assert (stopped.status, stopped.attempt) == ("failed", 1)
    assert "--resume" in stopped.error

    coord.retry_task(task_id, resume=True)
    drain(coord, handle)
    assert coord.tasks.get(task_id).result == 40


def define_chat(answered, while_closing=lambda: None):
    @define()
    def chat(task, customer: int, language: str = "en"):
        try:
            for turn in count():
                message = task.receive(f"message {turn}", timeout=0)
                task.step(f"answer {turn}", answered.append, [customer, language, message])
        except NoMessage:
            task.step("summary", while_closing)

    return chat


def test_a_message_that_arrives_as_a_chat_closes_starts_a_successor(coord, enqueue_here):
    answered, late = [], ["one more thing"]

    def say(message):
        return chat.using(key="chat/7").send(message, 7, language="fr")

    chat = define_chat(answered, lambda: late and say(late.pop()))
    first = say("hello")
    assert say("anyone there?") == first
    drain(coord, [chat])

    assert answered == [[7, "fr", text] for text in ["hello", "anyone there?", "one more thing"]]
    assert [task.status for task in coord.tasks.list()] == ["completed"] * 2


def test_concurrent_senders_share_one_task(coord, enqueue_here):
    answered = []
    chat = define_chat(answered)

    def say(number):
        return chat.using(key="chat/7", message_key=f"m{number % 10}").send(number % 10, 7)

    with ThreadPoolExecutor(4) as pool:
        assert len(set(pool.map(say, range(20)))) == 1
    drain(coord, [chat])
    assert sorted(message for _, _, message in answered) == list(range(10))


def test_a_cancelled_chats_messages_are_listed(coord, enqueue_here, agentcoord):
    task_id = define_chat([]).using(key="chat/7").send("hello", 7)
    coord.cancel_task(task_id)

    assert "unread" in agentcoord("status")
    assert coord.tasks.get(task_id).unread_messages == ["hello"]


@pytest.mark.parametrize("is_blocking", [True, False])
@async_test
async def test_a_handlers_replays_do_not_send_again(home, is_blocking):
    @define()
    async def listener(task):
        await task.sleep("forever", 86_400)

    @define()
    async def speaker(task):
        async def speak():
            to = listener.using(key="listener", topic="news")
            for message in ["a", "a", "b"]:
                to.send(message) if is_blocking else await to.asend(message)

        await asyncio.gather(task.step("other", asyncio.sleep, 0), speak())
        await task.receive("replay")

    async with AsyncWorkflowTest([listener, speaker]) as test:
        await test.start(speaker.new())
        await test.send(1)
        assert await test.result() is None
        heard = await test.coord.tasks.get(await test.coord.tasks.find("listener"))
        assert heard.unread_messages == ["a", "a", "b"]


def test_the_options_of_a_message_are_checked(home):
    @define()
    def draft(task, topic: str):
        return topic

    with WorkflowTest([draft]) as test:
        with pytest.raises(TypeError, match="needs the key"):
            draft.using().send("hello", "tides")
        with pytest.raises(TypeError, match="only for `send`"):
            draft.using(topic="news").enqueue("tides")
        test.start(draft.new(topic="tides"))
        assert test.result() == "tides"
