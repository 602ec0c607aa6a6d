"""The driver of clients/README.md, for the blocking client or the one for asyncio.

Its calls are written once, as coroutines. With the blocking client they never wait, so they run
without an event loop.
"""

from __future__ import annotations

import asyncio
import inspect
import json
import sys
import time
from collections.abc import Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta
from typing import Any

import grpc
from driver_watches import InTask, InThread, Queued

import driftkv
from driftkv import _kv as kv

Order = dict[str, Any]


class Driver:
    def __init__(self, is_asyncio: bool) -> None:
        self.is_asyncio = is_asyncio
        self.client: Any = None
        self.addresses: list[str] = []
        self.watches: dict[str, Queued] = {}

    async def answer(self, line: bytes) -> None:
        order = json.loads(line)
        try:
            answer = {"ok": await self.perform(order)}
        except driftkv.Error as error:
            answer = described(error)
        except grpc.RpcError as error:
            answer = described(driftkv.NoAnswer(str(error)))
        print(json.dumps(answer, default=bytes.decode), flush=True)

    async def perform(self, order: Order) -> object:
        op = order["op"]
        if op == "connect":
            await self.connect(order)
            return None
        if op in ("watch_next", "watch_cancel"):
            return await self.on_watch(order)
        options = {
            "r": order.get("r"),
            "w": order.get("w"),
            "wait_for": order.get("wait_for"),
            "read_mode": order.get("mode"),
            "timeout": duration(order.get("timeout_ms")),
            "traceparent": order.get("traceparent"),
        }
        if op == "ping":
            return await done(self.client.ping(**options))
        bucket = self.client.bucket(order["bucket"], **options)
        if op == "watch":
            key, kind = order["key"], order["kind"]
            watch = bucket.watch(key) if kind == "value" else getattr(bucket, kind)(key).watch()
            self.watches[order["id"]] = InTask(watch) if self.is_asyncio else InThread(watch)
            return None
        if op == "bench":
            return await self.bench(bucket, order)
        if op.startswith(("map_", "counter_", "set_")):
            return await on_map(bucket, order)
        return await on_values(bucket, order)

    async def connect(self, order: Order) -> None:
        if self.client is not None:
            await done(self.client.close())
        names = ("credentials", "zone", "routing")
        options = {name: order[name] for name in names if order.get(name) is not None}
        if order.get("timeout_ms") is not None:
            options["timeout"] = duration(order["timeout_ms"])
        self.addresses = order.get("addresses") or []
        flavour: Any = driftkv.aio if self.is_asyncio else driftkv
        self.client = flavour.connect(self.addresses, **options)

    async def on_watch(self, order: Order) -> object:
        watch = self.watches[order["id"]]
        if order["op"] == "watch_cancel":
            await watch.cancel()
            return None
        states = await watch.take(order.get("wait_ms", 0) / 1000, bool(order.get("latest")))
        return {"state": shown(states[-1])} if states else None

    async def bench(self, bucket: Any, order: Order) -> object:
        value, is_get = order.get("value", "").encode(), order["kind"] == "get"
        if order["via"] == "client":
            return await self.measure(
                bucket.get if is_get else lambda key: bucket.put(key, value), order
            )
        flavour: Any = grpc.aio if self.is_asyncio else grpc
        channel, name = flavour.insecure_channel(self.addresses[0]), bucket.name
        get = channel.unary_unary(
            "/driftkv.v1.Kv/Get", kv.GetRequest.SerializeToString, kv.GetReply.FromString
        )
        put = channel.unary_unary(
            "/driftkv.v1.Kv/Put", kv.PutRequest.SerializeToString, kv.PutReply.FromString
        )

        def call(key: bytes) -> object:
            if is_get:
                return get(kv.GetRequest(bucket=name, key=key))
            return put(
                kv.PutRequest(bucket=name, key=key, value=value, intent=kv.INTENT_OVERWRITE_ALL)
            )

        try:
            return await self.measure(call, order)
        finally:
            await done(channel.close())

    async def measure(self, call: Callable[[bytes], Any], order: Order) -> object:
        keys, callers = [b"k%d" % at for at in range(order["key_count"])], order["callers"]
        began = time.monotonic()
        end = began + order["duration_ms"] / 1000

        async def caller(number: int) -> int:
            nonlocal end
            first, count = number * len(keys) // callers, 0
            try:
                while time.monotonic() < end:
                    outcome = call(keys[(first + count) % len(keys)])
                    if self.is_asyncio:
                        await outcome
                    count += 1
            finally:
                # The first error stops the other callers too.
                end = began
            return count

        if self.is_asyncio:
            counts = await asyncio.gather(*map(caller, range(callers)))
        else:
            with ThreadPoolExecutor(callers) as pool:
                counts = list(pool.map(lambda number: at_once(caller(number)), range(callers)))
        return {"requests": sum(counts), "elapsed_ms": round((time.monotonic() - began) * 1000)}


async def on_values(bucket: Any, order: Order) -> object:
    op, key, ttl = order["op"], order.get("key"), duration(order.get("ttl_ms"))
    if op in ("get", "delete"):
        return await done(getattr(bucket, op)(key))
    if op in ("put", "create"):
        return await done(getattr(bucket, op)(key, order["value"], ttl=ttl))
    if op == "siblings":
        versions = await done(bucket.siblings(key))
        times = [in_ms(at) for at in versions.expires_at]
        return {"values": versions.values, "expires_at_ms": times}
    if op == "update":
        seen = []

        def change(old: bytes | None) -> object:
            seen.append(old)
            return order.get("value")

        merge = (lambda values: b"+".join(sorted(values))) if order.get("merge") else None
        await done(bucket.update(key, change, merge=merge, ttl=ttl))
        return seen
    if op in ("keys", "items", "maps"):
        listing = getattr(bucket, op)(order.get("prefix", ""))
        found: Any = (
            [one async for one in listing] if inspect.isasyncgen(listing) else list(listing)
        )
        return dict(found) if op == "items" else found
    if op == "get_many":
        return await each(order["keys"], lambda: bucket.get_many(order["keys"]))
    if op == "delete_many":
        return await each(order["keys"], lambda: bucket.delete_many(order["keys"]))
    if op == "bucket_clear":
        return await done(bucket.clear(order.get("prefix", "")))
    if op == "put_many":
        keys = [key for key, _ in order["pairs"]]
        return await each(keys, lambda: bucket.put_many(order["pairs"], ttl=ttl))
    raise driftkv.InvalidArgument(f"the driver has no call {op}")


async def on_map(bucket: Any, order: Order) -> object:
    kind, call = order["op"].split("_", 1)
    view, ttl = getattr(bucket, kind)(order["key"]), duration(order.get("ttl_ms"))
    if call == "get":
        return shown(await done(view.get()))
    if call in ("page", "pages"):
        return await on_range(getattr(view, call), order)
    if call == "expiries":
        content = await done(view.get())
        parts = {"fields": content.fields_expire_at, "counts": content.counts_expire_at}
        return {
            part: {name: in_ms(at) for name, at in times.items()} for part, times in parts.items()
        }
    if call == "add_expiry":
        count, expires_at = await done(view.add_with_expiry(order["amount"], ttl=ttl))
        return {"count": count, "expires_at_ms": in_ms(expires_at)}
    if call == "change":
        changes = {name: order[name] for name in ("put", "add", "remove") if name in order}
        return await done(view.change(**changes, ttl=ttl))
    arguments = [order[name] for name in ("name", "amount", "value") if name in order]
    options = {"ttl": ttl} if call in ("add", "put") else {}
    return await done(getattr(view, call)(*arguments, *order.get("names", ()), **options))


async def on_range(call: Callable[..., Any], order: Order) -> object:
    names = {name: order[name] for name in ("prefix", "reverse", "limit") if name in order}
    token = order.get("page_token", "").encode()
    read = await done(call(start=order.get("from"), end=order.get("to"), page_token=token, **names))
    if isinstance(read, driftkv.Page):
        return {"items": items(read), "next_page_token": read.next_page_token}
    pages: Any = [page async for page in read] if inspect.isasyncgen(read) else list(read)
    return [items(page) for page in pages]


def items(page: driftkv.Page[Any]) -> list[object]:
    return [item if isinstance(item, str) else [item.name, item.value] for item in page.items]


async def each(keys: list[str], call: Callable[[], object]) -> object:
    errors = {}
    try:
        results = await done(call()) or {}
    except driftkv.Incomplete as error:
        results, errors = error.results, error.errors
    return [described(errors[key]) if key in errors else {"ok": results.get(key)} for key in keys]


def shown(state: object) -> object:
    if isinstance(state, driftkv.Versions):
        return sorted(state.values)
    if isinstance(state, driftkv.MapContent):
        return {"fields": state.fields, "counts": state.counts}
    return sorted(state) if isinstance(state, set) else state


def in_ms(at: datetime | None) -> int:
    return round(at.timestamp() * 1000) if at else 0


def described(error: driftkv.Error) -> dict[str, object]:
    fields = {"code": error.code, "maybe_applied": error.maybe_applied, "message": str(error)}
    if isinstance(error, driftkv.Siblings):
        fields["values"] = error.values
    return {"error": fields}


def duration(ms: int | str | None) -> Any:
    if isinstance(ms, str):
        return driftkv.Forever(ms)
    return None if ms is None else timedelta(milliseconds=ms)


async def done(outcome: object) -> Any:
    return await outcome if inspect.isawaitable(outcome) else outcome


def at_once(coroutine: Coroutine[Any, Any, Any]) -> Any:
    try:
        coroutine.send(None)
    except StopIteration as end:
        return end.value
    raise AssertionError("the blocking client has waited for an event loop")


async def serve_asyncio() -> None:
    driver = Driver(is_asyncio=True)
    # The loop must run between the calls, because the watches need it.
    while line := await asyncio.to_thread(sys.stdin.buffer.readline):
        await driver.answer(line)


def serve_blocking() -> None:
    driver = Driver(is_asyncio=False)
    for line in sys.stdin.buffer:
        at_once(driver.answer(line))


if __name__ == "__main__":
    if sys.argv[1:] == ["asyncio"]:
        asyncio.run(serve_asyncio())
    elif sys.argv[1:] in ([], ["blocking"]):
        serve_blocking()
    else:
        sys.exit("usage: driver [blocking|asyncio]")
