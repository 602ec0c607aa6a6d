"""A writer of test_timeouts.py: python writer.py CLIENT PORT"""

import sys
import time
from itertools import count

from redis import Redis, RedisError

name, port = sys.argv[1:]
url = f"redis://127.0.0.1:{port}"
if name == "redis-py":
    client = Redis.from_url(url, socket_timeout=7, socket_connect_timeout=3)
else:
    client = Redis(host="127.0.0.1", port=int(port))

for call in count():
    try:
        client.incr(f"{name}:{call}")
        print(f"call {call} ok", flush=True)
    except RedisError as error:
        print(f"call {call} failed: {error}", flush=True)
    time.sleep(0.3)
