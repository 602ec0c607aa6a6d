"""Runs the watches of the driver in the background, and queues what they yield."""

from __future__ import annotations

import asyncio
import threading
from typing import Any

import driftkv


class Queued:
    """The states that have not been taken, and after them the error that has ended the watch."""

    def __init__(self) -> None:
        self._states: list[object] = []
        self._error: driftkv.Error | None = None
        self._changed = threading.Condition()

    def _note(self, outcome: object) -> None:
        with self._changed:
            if isinstance(outcome, driftkv.Error):
                self._error = outcome
            else:
                self._states.append(outcome)
            self._changed.notify()

    def _take(self, seconds: float, is_all: bool) -> list[object]:
        with self._changed:
            self._changed.wait_for(lambda: self._states or self._error, seconds)
            if not self._states and self._error:
                raise self._error
            count = len(self._states) if is_all else 1
            taken, self._states = self._states[:count], self._states[count:]
            return taken

    async def take(self, seconds: float, is_all: bool) -> list[object]:
        return self._take(seconds, is_all)

    async def cancel(self) -> None:
        raise NotImplementedError


class InThread(Queued):
    def __init__(self, watch: driftkv.Watch[Any]) -> None:
        super().__init__()
        self._watch = watch
        self._thread = threading.Thread(target=self._follow, daemon=True)
        self._thread.start()

    def _follow(self) -> None:
        try:
            for state in self._watch:
                self._note(state)
        except driftkv.Error as error:
            self._note(error)

    async def cancel(self) -> None:
        self._watch.close()
        self._thread.join()


class InTask(Queued):
    def __init__(self, watch: driftkv.aio.Watch[Any]) -> None:
        super().__init__()
        self._task = asyncio.create_task(self._follow(watch))

    async def _follow(self, watch: driftkv.aio.Watch[Any]) -> None:
        try:
            async for state in watch:
                self._note(state)
        except driftkv.Error as error:
            self._note(error)

    async def take(self, seconds: float, is_all: bool) -> list[object]:
        return await asyncio.to_thread(self._take, seconds, is_all)

    async def cancel(self) -> None:
        self._task.cancel()
        await asyncio.wait([self._task])
