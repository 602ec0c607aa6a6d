"""Writes of the clients in Python and Go that wait for the other region.

The clients are used through their drivers, whose protocol is in clients/README.md.
"""

import json
import os
import subprocess
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from harness import COMMAND_SECONDS_MAX, PATIENCE_SECONDS, ROOT, eventually
from regions import SHARED_BUCKET, Region, Regions

Json = dict[str, Any]

DRIVERS = {
    "python": [f"{ROOT}/clients/python/driver", "blocking"],
    "asyncio": [f"{ROOT}/clients/python/driver", "asyncio"],
    "go": [f"{ROOT}/clients/go/driver"],
}


def call(op: str, key: str, **fields: object) -> Json:
    return {"op": op, "bucket": SHARED_BUCKET, "key": key, **fields}


def perform(driver: str, *steps: tuple[Region, Json]) -> list[Json]:
    """Makes each call in its region, one right after the other, and returns the outcomes."""
    lines = []
    for region, order in steps:
        timeout_ms = PATIENCE_SECONDS * 1000
        lines += [{"op": "connect", "addresses": [region.address], "timeout_ms": timeout_ms}, order]
    done = subprocess.run(
        DRIVERS[driver],
        input="".join(json.dumps(line) + "\n" for line in lines),
        env=os.environ | {"no_proxy": "127.0.0.1"},
        capture_output=True,
        text=True,
        timeout=COMMAND_SECONDS_MAX,
    )
    assert done.returncode == 0, done.stderr
    return [json.loads(line) for line in done.stdout.splitlines()[1::2]]


def failure(outcome: Json) -> tuple[str, bool]:
    assert "error" in outcome, outcome
    return outcome["error"]["code"], outcome["error"]["maybe_applied"]


@pytest.mark.parametrize("driver", DRIVERS)
def test_the_other_region_has_a_write_when_it_returns(driver: str, regions: Regions) -> None:
    eu, us, key = regions.eu, regions.us, f"arrived-{driver}"
    steps = [
        (eu, call("put", key, value="tea", wait_for=["us"]), None),
        (us, call("get", key), "tea"),
        (us, call("delete", key, wait_for=["eu"]), None),
        (eu, call("get", key), None),
        (eu, call("counter_add", key, amount=3, wait_for=["us"]), 3),
        (us, call("counter_get", key), 3),
        (eu, call("put_many", key, pairs=[[key, "rice"]], wait_for=["us"]), [{"ok": None}]),
        (us, call("get", key), "rice"),
    ]
    outcomes = perform(driver, *((region, order) for region, order, _ in steps))
    assert outcomes == [{"ok": result} for _, _, result in steps]


@pytest.mark.parametrize("driver", DRIVERS)
def test_a_region_that_does_not_share_the_bucket_is_refused_before_the_write(
    driver: str, regions: Regions
) -> None:
    key = f"refused-{driver}"
    orders = [
        call("put", key, value="tea", wait_for=["us", "mars"]),
        call("counter_add", key, amount=1, wait_for=["mars"]),
        call("put", key, value="tea", wait_for=["us"], bucket="local"),
        call("get", key),
        call("counter_get", key),
        call("get", key, bucket="local"),
    ]
    outcomes = perform(driver, *((regions.eu, order) for order in orders))
    assert [failure(outcome) for outcome in outcomes[:3]] == [("INVALID_ARGUMENT", False)] * 3
    assert "mars" in outcomes[0]["error"]["message"]
    assert outcomes[3:] == [{"ok": None}, {"ok": 0}, {"ok": None}]


def test_in_a_cut_a_write_waits_until_its_timeout_and_arrives_once_afterwards(
    regions: Regions,
) -> None:
    """All clients share one cut, because each spends its timeouts in it."""
    eu, us = regions.eu, regions.us

    def hurry(driver: str) -> list[Json]:
        key, options = f"late-{driver}", {"wait_for": ["us"], "timeout_ms": 3000}
        put = call("put", key, value="tea", **options)
        return perform(driver, (eu, put), (eu, call("counter_add", key, amount=1, **options)))

    def wait(driver: str) -> list[Json]:
        put = call("put", f"patient-{driver}", value="tea", wait_for=["us"])
        return perform(driver, (eu, put), (us, call("get", f"patient-{driver}")))

    def are_all_waiting() -> bool:
        keys = eu.run("keys", "-b", SHARED_BUCKET)
        assert [it.result() for it in waiting if it.done()] == []
        return all(f"patient-{driver}" in keys for driver in DRIVERS)

    with ThreadPoolExecutor(len(DRIVERS)) as threads, regions.cut():
        for late in threads.map(hurry, DRIVERS):
            assert [failure(outcome) for outcome in late] == [("DEADLINE_EXCEEDED", True)] * 2, late
        waiting = [threads.submit(wait, driver) for driver in DRIVERS]
        eventually("each client waits for the end of the cut", are_all_waiting)
    for driver, patient in zip(DRIVERS, waiting, strict=True):
        assert patient.result() == [{"ok": None}, {"ok": "tea"}], driver
        reads = [(us, call(op, f"late-{driver}")) for op in ("get", "counter_get")]
        assert perform(driver, *reads) == [{"ok": "tea"}, {"ok": 1}], driver
