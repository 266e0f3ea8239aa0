"""The previous release knows nothing about parked tasks, and has to leave them alone."""

import previous
from releases import Cli
from test_safe_retries import Shop, drain, park_orders


def test_the_previous_release_can_only_cancel_a_parked_task(coord):
    old, shop = Cli(previous.PROGRAM), Shop()
    kept, cancelled = park_orders(coord, shop, 2)

    old.data("--as", "old", "tasks", "claim", kept, exit_code=5)
    old.data("tasks", "retry", kept, exit_code=5)
    old.data("tasks", "edit", kept, "--title", "Rewritten")
    old.cancel(cancelled)

    assert coord.retry_tasks(tag="checkout") == [kept]
    drain(coord, shop.release(title="Ship it?"))
    assert sorted(shop.log) == ["charge", "charge", "refund", "ship"]
