"""Runs the rules against a list of outcomes, with a clock that only they advance."""

from __future__ import annotations

import copy
from typing import Any

from driftkv._arguments import Settings
from driftkv._cluster import Cluster, Scope
from driftkv._status import Failure
from driftkv._steps import Call, Invoke, Pause, Sessions, Spawn, Steps, T


class Script:
    """An outcome that is a function gets the effect. The last outcome repeats."""

    def __init__(self, *outcomes: object, addresses: str = "a:1,b:1,c:1") -> None:
        self.outcomes = list(outcomes)
        self.now = 0.0
        self.calls: list[Any] = []
        self.pauses: list[float] = []
        self.chores: list[Steps[None]] = []
        cluster = Cluster(addresses, None, "", True)
        cluster.clock = lambda: self.now
        self.scope = Scope.of(cluster, "b", Settings())

    def run(self, steps: Steps[T]) -> T:
        outcome = None
        while True:
            try:
                effect = steps.send(outcome)
            except StopIteration as end:
                result: T = end.value
                return result
            outcome = None
            if isinstance(effect, Pause):
                self.pauses.append(effect.seconds)
                self.now += effect.seconds
            elif isinstance(effect, Invoke):
                outcome = effect.function(effect.argument)
            elif isinstance(effect, Spawn):
                self.chores.append(effect.chore)
            else:
                outcome = self._answer(effect)

    def _answer(self, effect: Call | Sessions) -> Any:
        self.calls.append(copy.deepcopy(effect))
        outcome = self.outcomes.pop(0) if len(self.outcomes) > 1 else self.outcomes[0]
        outcome = outcome(effect) if callable(outcome) else outcome
        if isinstance(outcome, Failure) and outcome.is_silent:
            self.now += effect.timeout
        return outcome
