"""Turns product reviews into a digest. Start `agentcoord worker review_digest`, and run `python review_digest.py`.

Each review gets a task, which rates it with a stand-in model that sometimes responds with 429. Another task combines
the ratings, and a person approves the digest. It still finishes if you kill a worker or Redis along the way.
"""

from __future__ import annotations

import asyncio
import random
import sys
from collections import Counter

from agentcoord import Denied, Snooze, TaskFailed, aio, define

MODEL_CAPACITY = 4
PRODUCTS = ["kettle", "lamp", "toaster"]
OPINIONS = ["I love it", "it broke in a week", "great value", "great design", "I love the color", "too noisy"]
REVIEWS = [{"product": product, "text": text} for product in PRODUCTS for text in OPINIONS]


class RateLimited(Exception):
    """HTTP 429 from the model provider."""

    retry_after = 0.2


async def ask_model(review: str) -> str:
    """Stands in for an LLM that classifies a review."""
    if random.random() < 0.3:
        raise RateLimited
    await asyncio.sleep(0.2)
    return "positive" if "love" in review or "great" in review else "negative"


@define()
async def rate(task: aio.Task, review: dict[str, str]) -> dict[str, str]:
    """Rates one review."""
    try:
        # The limit applies to all the workers together.
        async with task.client.semaphore("model", MODEL_CAPACITY):
            rating = await ask_model(review["text"])
    except RateLimited as limited:
        # This uses no attempt. The handler will start again, so any earlier paid call would have to be a `task.step`.
        raise Snooze(limited.retry_after, "the model responded with 429") from limited

    return {"product": review["product"], "rating": rating}


@define()
async def combine(task: aio.Task) -> dict[str, str]:
    """Sums up the ratings. This task can't be claimed until all of them are in."""
    ratings = [rate.result(outcome) for outcome in await task.dependency_results()]
    total = Counter(rating["product"] for rating in ratings)
    positive = Counter(rating["product"] for rating in ratings if rating["rating"] == "positive")

    return {product: f"{positive[product]} of {count} positive" for product, count in total.items()}


async def publish_digest() -> None:
    """Has the workers make the digest, and publishes it once a person agrees."""
    ratings = [await rate.aenqueue(review) for review in REVIEWS]
    combined = await combine.using(depends_on=ratings).aenqueue()
    digest = await combined.aresult()

    async with aio.CoordinationClient.session("planner") as coord:
        approval = await coord.request_approval("publish", "Publish the review digest", payload=digest)
        print(f"To publish the digest, run: agentcoord approve {approval.id}", flush=True)
        await approval.wait()

        await coord.log_decision("publish", "review digest", "a person approved it")
        for product, summary in digest.items():
            print(f"{product}: {summary}")


if __name__ == "__main__":
    try:
        asyncio.run(publish_digest())
    except (Denied, TaskFailed) as error:
        sys.exit(f"The digest wasn't published: {error}")
