"""The client of driftkv for asyncio. The errors and the types of results are in `driftkv`.

async with driftkv.aio.connect("localhost:7400") as client:
    await client.bucket("carts").map("ada").add("apples", 2)
"""

from driftkv.aio._api import Bucket, Client, connect
from driftkv.aio._views import Counter, Map, Set
from driftkv.aio._watch import Watch

__all__ = ["Bucket", "Client", "Counter", "Map", "Set", "Watch", "connect"]
