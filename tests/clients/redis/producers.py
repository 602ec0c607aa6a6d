"""Sidekiq clients that push jobs without a pause, and note which of them were acknowledged."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from itertools import count, islice
from pathlib import Path
from threading import Event

from dialogue import Ask, dialogue
from harness import eventually

PROGRAM = Path(__file__).parent / "apps/sidekiq_push.rb"


@dataclass
class Producer:
    ask: Ask
    numbers: Iterator[int]
    acknowledged: list[int] = field(default_factory=list)
    failed: list[int] = field(default_factory=list)
    """These jobs may have been stored all the same."""

    def push(self, size: int) -> bool:
        jobs = list(islice(self.numbers, size))
        is_acknowledged = bool(self.ask(*jobs))
        (self.acknowledged if is_acknowledged else self.failed).extend(jobs)
        return is_acknowledged

    def push_until(self, stop: Event) -> None:
        while not stop.is_set():
            eventually("a push succeeds", lambda: stop.is_set() or self.push(1))

    def await_successes(self) -> None:
        goal = len(self.acknowledged) + 20
        eventually("more pushes are acknowledged", lambda: len(self.acknowledged) >= goal)

    def await_failure(self) -> None:
        before = len(self.failed)
        eventually("a push fails", lambda: len(self.failed) > before)


@contextmanager
def producing(ports: list[int], folder: Path, backlog: int) -> Iterator[dict[int, Producer]]:
    """Each port gets one client. They have pushed the backlog when the block begins."""
    producers, stop = {}, Event()
    with ExitStack() as stack, ThreadPoolExecutor(len(ports)) as threads:
        for at, port in enumerate(ports):
            client = dialogue(["ruby", PROGRAM], folder, REDIS_URL=f"redis://127.0.0.1:{port}")
            producers[port] = Producer(stack.enter_context(client), count(at, len(ports)))
            assert producers[port].push(backlog // len(ports))
        loops = [threads.submit(it.push_until, stop) for it in producers.values()]
        try:
            yield producers
        finally:
            stop.set()
            for loop in loops:
                loop.result()
