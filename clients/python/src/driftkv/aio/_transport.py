"""Runs the steps of calls in the caller's task, and chores in tasks of their own.

A channel belongs to one event loop. So a transport opens its channels in each loop that uses it,
and closes them when that loop shuts down.
"""

from __future__ import annotations

import asyncio
import contextlib
import inspect
from collections.abc import AsyncGenerator
from typing import Any

import grpc

from driftkv import _kv as kv
from driftkv._cluster import Cluster
from driftkv._links import Links, refuse_if_forked
from driftkv._status import CLOSED, Failure, from_status
from driftkv._steps import Answers, Call, Effect, Invoke, Pause, Sessions, Steps, T


class Transport:
    """Tasks may share it, also those of different loops."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._loops: dict[asyncio.AbstractEventLoop, _InLoop] = {}
        self._is_closed = False

    async def run(self, steps: Steps[T]) -> T:
        refuse_if_forked()
        loop = asyncio.get_running_loop()
        here = self._loops.get(loop)
        if here is None:
            here = self._loops[loop] = _InLoop(self._cluster)
            here.finalizer = _close_at_shutdown(self._loops, loop)
            await here.finalizer.asend(None)
        if self._is_closed:
            await here.close()
        return await here.run(steps, True)

    async def close(self) -> None:
        self._is_closed = True
        if here := self._loops.get(asyncio.get_running_loop()):
            await here.close()


async def _close_at_shutdown(
    loops: dict[asyncio.AbstractEventLoop, _InLoop], loop: asyncio.AbstractEventLoop
) -> AsyncGenerator[None, None]:
    """A loop closes its asynchronous generators when it shuts down, or when they are garbage."""
    try:
        yield
    finally:
        await loops.pop(loop).close()


class _InLoop:
    """The connections and chores of one client in one loop."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._links: Links[grpc.aio.Channel] = Links(grpc.aio)
        self._chores: set[asyncio.Task[None]] = set()
        self.finalizer: AsyncGenerator[None, None] | None = None

    async def run(self, steps: Steps[T], is_user: bool) -> T:
        outcome = None
        while True:
            try:
                effect = steps.send(outcome)
            except StopIteration as end:
                result: T = end.value
                return result
            if isinstance(effect, Call):
                outcome = await self._call(effect, is_user)
            else:
                outcome = await self._perform(effect)

    async def close(self) -> None:
        self._links.close()
        for chore in self._chores:
            chore.cancel()
        await self._close_unused()
        if self._chores:
            await asyncio.wait(self._chores)

    async def _perform(self, effect: Effect) -> Any:
        if isinstance(effect, Sessions):
            return await asyncio.gather(
                *(self._session(address, effect) for address in effect.requests)
            )
        if isinstance(effect, Invoke):
            result = effect.function(effect.argument)
            return await result if inspect.isawaitable(result) else result
        if isinstance(effect, Pause):
            await asyncio.sleep(effect.seconds)
        elif not isinstance(effect, Call) and not self._links.is_closed:
            task = asyncio.create_task(self._do(effect.chore), name="driftkv-ring")
            self._chores.add(task)
            task.add_done_callback(self._chores.discard)
        return None

    async def _do(self, chore: Steps[None]) -> None:
        self._links.begin_chore()
        try:
            await self.run(chore, False)
        finally:
            self._links.end_chore(self._cluster.router.addresses())
            await self._close_unused()

    async def _call(self, call: Call, is_user: bool) -> Any:
        link = self._links.acquire(call.address, call.ca, is_user)
        if link is None:
            return CLOSED
        is_unconnected = False
        try:
            return await link.unary[call.method](
                call.request, timeout=call.timeout, metadata=call.metadata
            )
        except grpc.aio.AioRpcError as error:
            failure = _failure(call.address, error)
            is_unconnected = failure.is_unconnected
            return failure
        finally:
            self._links.release(link, is_user, is_unconnected)
            if self._links.unused:
                await self._close_unused()

    async def _session(self, address: str, effect: Sessions) -> Answers:
        link = self._links.acquire(address, effect.ca, True)
        if link is None:
            return Answers([], CLOSED)
        replies, failure = [], None
        call = link.session(timeout=effect.timeout, metadata=effect.metadata)
        writer = asyncio.create_task(_write(call, effect.requests[address]))
        try:
            async for reply in call:
                replies.append(reply)
        except grpc.aio.AioRpcError as error:
            failure = _failure(address, error)
        finally:
            call.cancel()
            writer.cancel()
            self._links.release(link, True, failure is not None and failure.is_unconnected)
            await self._close_unused()
        return Answers(replies, failure)

    async def _close_unused(self) -> None:
        for channel in self._links.take_unused():
            await channel.close(None)


async def _write(call: Any, requests: list[kv.SessionRequest]) -> None:
    # If the stream has ended, its reader learns why.
    with contextlib.suppress(grpc.aio.BaseError, asyncio.InvalidStateError, grpc.RpcError):
        for request in requests:
            await call.write(request)
        await call.done_writing()


def _failure(address: str, error: grpc.aio.AioRpcError) -> Failure:
    return from_status(address, error.code(), error.details(), error.trailing_metadata())
