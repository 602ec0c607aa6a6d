"""The work of shop.py with the client for asyncio, for uvicorn."""

import os
from collections.abc import Awaitable, Callable
from typing import Any

import driftkv
from shop import ADDRESS, BUCKET, TIMEOUT

Message = dict[str, Any]

bucket = driftkv.aio.connect(ADDRESS, timeout=TIMEOUT).bucket(BUCKET)


async def work(key: str) -> str:
    values = {f"{key}-{number}": key.encode() for number in range(3)}
    await bucket.put_many(values)
    assert await bucket.get_many(values) == values
    assert await bucket.counter(key).add() == 1
    await bucket.put(key, str(os.getpid()))
    return "done"


async def watch(key: str) -> str:
    async with bucket.watch(key) as states:
        assert (await anext(states)).values == []
        await bucket.put(f"{key}-watched", "yes")
        return (await anext(states)).values[0].decode()


async def application(
    scope: Message, _receive: object, send: Callable[[Message], Awaitable[None]]
) -> None:
    if scope["type"] == "http":
        _, call, key = scope["path"].split("/")
        answer = await {"work": work, "watch": watch}[call](key)
        await send({"type": "http.response.start", "status": 200})
        await send({"type": "http.response.body", "body": answer.encode()})
