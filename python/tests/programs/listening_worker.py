"""A worker whose tasks collect messages up to a null. Every run logs each message that it sees."""

from agentcoord import CoordinationClient


def collect(task):
    messages = []
    while (message := task.receive(f"turn-{len(messages)}")) is not None:
        with open("seen", "a") as log:
            log.write(f"{task.id}/{len(messages)} {message}\n")
        messages.append(message)
    return messages


with CoordinationClient.session("listener") as coord:
    coord.work(collect, concurrency=3)
