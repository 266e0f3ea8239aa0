"""The workflow. Each chat is one task, which rebuilds its history from saved steps after a wait or a crash."""

from datetime import timedelta

from agentcoord import Denied, NoMessage, Task, define
from llm import Line, ask_model
from payments import find_refundable_order, refund

PATIENCE = timedelta(days=3)
MAX_TURNS = 100


@define()
def support(task: Task) -> str:
    history: list[Line] = []

    for turn in range(MAX_TURNS):
        try:
            message = task.receive_as(str, f"message-{turn}", timeout=PATIENCE)
        except NoMessage:
            return "We haven't heard from you, so we've closed this chat."
        if message.strip().lower() == "bye":
            return "Thanks for getting in touch."

        history.append(Line("customer", message))
        reply = task.step(f"reply-{turn}", ask_model, history, task.emit)
        history.append(Line("agent", reply.text))

        if reply.order_to_refund is not None:
            history.append(Line("shop", request_refund(task, turn, reply.order_to_refund)))
            reply = task.step(f"reply-{turn}-outcome", ask_model, history, task.emit)
            history.append(Line("agent", reply.text))

    return "This chat is full. Please start another."


def request_refund(task: Task, turn: int, number: int) -> str:
    # The price comes from the shop's records, so a customer can't talk the model into a larger refund.
    order = task.step(f"order-{turn}", find_refundable_order, number)
    if order is None:
        return f"Order {number} doesn't exist, or has already been refunded."

    try:
        task.approval(f"review-{turn}", f"Refund order {number}", payload=order)
    except Denied as denied:
        return f"The refund wasn't approved ({denied.note or denied.status})."

    task.step(f"refund-{turn}", refund, order)
    return f"We've refunded ${order.price} for your {order.item}."
