"""Runs a worker, and connects your terminal to a support chat."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from threading import Event

from agent import support
from agentcoord import CoordinationClient, Refused


def open_chat(coord: CoordinationClient) -> str:
    """Returns the ID of the unfinished chat, or starts a new one."""
    for task in coord.tasks.list(tags="support"):
        if task.finished_at is None:
            return task.id
    return support.enqueue()


def read_transcript(coord: CoordinationClient, chat_id: str) -> dict[str, str]:
    """Returns the messages of the conversation, by step name."""
    lines = {}
    for step in coord.tasks.steps(chat_id):
        if step.kind == "receive" and step.result is not None:
            lines[step.name] = f"You: {step.result}"
        elif step.name.startswith("reply-") and step.result is not None:
            lines[step.name] = f"Agent: {step.result['text']}"
        elif step.kind == "approval" and not step.is_finished:
            lines[step.name] = "Waiting for a manager. Run `agentcoord approve` in another terminal."
    return lines


def talk(coord: CoordinationClient, chat_id: str) -> None:
    print("Agent: How can I help? Say 'bye' when you're done.")
    shown: set[str] = set()

    for task in coord.watch_task(chat_id):
        for name, line in read_transcript(coord, chat_id).items():
            if name not in shown:
                shown.add(name)
                print(line, flush=True)

        wait = task.waiting_for
        if wait and wait.kind == "receive" and wait.step not in shown:
            shown.add(wait.step)
            # If the chat has closed in the meantime, its result will say so.
            with suppress(Refused):
                coord.send_to_task(chat_id, input("You: "))

    outcome = coord.wait_task(chat_id)
    if not outcome.is_completed:
        raise SystemExit(f"The chat stopped: {outcome.reason}\nTo resume it, run `agentcoord tasks retry {chat_id}`.")
    print(f"Agent: {outcome.result()}")


def main() -> None:
    stop = Event()
    with CoordinationClient.session("support") as coord, ThreadPoolExecutor() as pool:
        worker = pool.submit(coord.work, [support], until=stop)
        try:
            talk(coord, open_chat(coord))
        except (EOFError, KeyboardInterrupt):
            print("\nYour chat is saved. Run this again to continue.")
        finally:
            stop.set()
        worker.result()


if __name__ == "__main__":
    main()
