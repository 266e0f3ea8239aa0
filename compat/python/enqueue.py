"""A program that enqueues tasks. Both type checkers have to find each mistake in it, or they report its comment."""
# pyright: reportUnnecessaryTypeIgnoreComment=true

from agentcoord import Definition, Task, TaskHandle, TaskOutcome, aio, define
from agentcoord.testing import WorkflowTest


def refund(task: Task, order: int, currency: str, ended: TaskOutcome) -> None:
    print(order, currency, ended.status)


@define(cleanup=refund)
def bill(task: Task, order: int, currency: str = "usd", *, key: bool = False) -> str:
    return f"{order} {currency}"


@define(schedule="0 3 * * *", zone="Europe/Paris")
async def sweep(task: aio.Task, days: int = 30) -> int:
    return days


async def make_mistakes() -> None:
    bill.enqueue("7")  # type: ignore[arg-type]
    bill.enqueue()  # type: ignore[call-arg]
    bill.enqueue(7, currency=978)  # type: ignore[arg-type]
    bill.enqueue(7, delay=60)  # type: ignore[call-arg]
    bill.using(currency="eur")  # type: ignore[call-arg]
    bill.using(key="order/7").enqueue(7, key="order/7")  # type: ignore[arg-type]
    bill.using(delay=60).new(7, 978)  # type: ignore[arg-type]
    print(bill.enqueue(7).result() + 1)  # type: ignore[operator]
    await sweep.aenqueue(days="all")  # type: ignore[arg-type]
    (await (await sweep.aenqueue()).aresult()).upper()  # type: ignore[attr-defined]


with WorkflowTest(bill) as test:
    biller: Definition[int, str] = bill
    handle: TaskHandle[str] = bill.using(key="order/7").enqueue(order=7, currency="eur", key=True)
    test.start(bill.new(8, "chf"))
    assert (handle.result(), test.result()) == ("7 eur", "8 chf")
