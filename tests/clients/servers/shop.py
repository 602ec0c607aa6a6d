"""An application that reads a setting at import, and keeps its client in a global variable.

gunicorn runs `application`. The other modules here run the same work in other servers.
"""

import os
from collections.abc import Iterable
from wsgiref.types import StartResponse, WSGIEnvironment

import driftkv

ADDRESS, BUCKET = os.environ["SHOP_ADDRESS"], os.environ["SHOP_BUCKET"]
# The machine may be busy with other tests.
TIMEOUT = 30

client = driftkv.connect(ADDRESS, timeout=TIMEOUT)
client.bucket(BUCKET).put("started", "yes")
if os.environ.get("SHOP_CLOSES"):
    client.close()
    client = driftkv.connect(ADDRESS, timeout=TIMEOUT)
bucket = client.bucket(BUCKET)


def work(key: str) -> str:
    """Makes single calls and batches, and leaves the id of its process in the key."""
    values = {f"{key}-{number}": key.encode() for number in range(3)}
    bucket.put_many(values)
    assert bucket.get_many(values) == values
    assert bucket.counter(key).add() == 1
    bucket.put(key, str(os.getpid()))
    return "done"


def watch(key: str) -> str:
    """Says that it has seen the key without a value, and returns the value that it gets."""
    with bucket.watch(key) as states:
        assert next(states).values == []
        bucket.put(f"{key}-watched", "yes")
        return next(states).values[0].decode()


def application(environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
    _, call, key = environ["PATH_INFO"].split("/")
    answer = {"work": work, "watch": watch}[call](key)
    start_response("200 OK", [])
    return [answer.encode()]
