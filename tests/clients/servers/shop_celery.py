"""A Celery worker whose parent makes calls, and then gives its children the work of shop.py."""

import asyncio

import shop
import shop_asgi
from celery import Celery, signals  # type: ignore[import-untyped]

# The worker sends the tasks to itself, so it needs no other broker.
app = Celery(broker="memory://", broker_transport_options={"polling_interval": 0.05})


def work(number: int) -> None:
    if number % 2:
        loop = asyncio.new_event_loop()
        loop.run_until_complete(shop_asgi.work(f"k{number}"))
        loop.close()
    else:
        shop.work(f"k{number}")


def begin(**_: object) -> None:
    shop.work("parent")
    asyncio.run(shop_asgi.work("parent-in-a-loop"))
    for number in range(6):
        task.delay(number)


task = app.task(work)
signals.worker_ready.connect(begin)
