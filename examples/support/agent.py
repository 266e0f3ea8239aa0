"""The workflow. Each chat is one task, which rebuilds its history from saved steps after a wait or a crash."""

from datetime import timedelta

from agentcoord import Denied, NoMessage, Task, define
from llm import Line, Reply, ask_model
from payments import find_refundable_order, refund

PATIENCE = timedelta(days=3)
MAX_TURNS = 100


@define()
def support(task: Task) -> str:
    history: list[Line] = []

    for turn in range(MAX_TURNS):
        task.set_state({"phase": "listening"})
        try:
            message = task.receive_as(str, f"message-{turn}", timeout=PATIENCE)
        except NoMessage:
            return "We haven't heard from you, so we've closed this chat."
        if message.strip().lower() == "bye":
            return "Thanks for getting in touch."

        task.set_state({"phase": "writing"})
        history.append(Line("customer", message))
        reply = task.step(f"reply-{turn}", ask_model, history, task.emit)
        history.append(Line("agent", reply.text))

        if reply.order_to_refund is not None:
            report, reply = request_refund(task, turn, reply.order_to_refund, history)
            history += [report, Line("agent", reply.text)]

    return "This chat is full. Please start another."


def request_refund(task: Task, turn: int, number: int, history: list[Line]) -> tuple[Line, Reply]:
    """Returns the shop's report, and the reply that passes it on."""

    def explain(reason: str) -> tuple[Line, Reply]:
        task.set_state({"phase": "writing"})
        report = Line("shop", reason)
        return report, task.step(f"reply-{turn}-outcome", ask_model, [*history, report], task.emit)

    # The price comes from the shop's records, so a customer can't talk the model into a larger refund.
    order = task.step(f"order-{turn}", find_refundable_order, number)
    if order is None:
        return explain(f"Order {number} doesn't exist, or has already been refunded.")

    # This one isn't streamed, because the customer mustn't see it before the manager has.
    report = Line("shop", f"We've refunded ${order.price} for your {order.item}.")
    draft = task.step(f"draft-{turn}", ask_model, [*history, report])

    task.set_state({"phase": "reviewing", "item": order.item})
    request = f"Refund ${order.price} for order {number} ({order.item}), and send this reply"
    try:
        text = task.ask(f"review-{turn}", request, payload=draft.text)
    except Denied as denied:
        return explain(f"The refund wasn't approved ({denied.note or denied.status}).")

    task.step(f"refund-{turn}", refund, order)
    # Saving the reply adds it to the transcript.
    return report, task.step(f"reply-{turn}-reviewed", lambda: Reply(text=text))
