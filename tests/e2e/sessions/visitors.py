"""Visits `website` from several threads until it is stopped, and checks every page.

    python3 visitors.py PORT

Some visitors log in once and stay. The others log in and out all the time. Each second, a line
of JSON has the rounds that each visitor has made, and what has failed since the start.
"""

import http.client
import json
import sys
import threading
import time
from collections.abc import Callable
from http.cookies import SimpleCookie

RESIDENTS = 4
GUESTS = 2
# This leaves the processors of a small machine to the cluster.
ROUND_PAUSE_SECONDS = 0.1
TIMEOUT_SECONDS = 60
FAILURES_SHOWN = 10


class Visitor:
    """One browser. It never repeats a request."""

    def __init__(self, name: str, port: int, failures: list[str]) -> None:
        self.name = name
        self.port = port
        self.failures = failures
        self.cookie = ""
        self.visits = 0
        self.rounds = 0

    def ask(self, method: str, path: str) -> str:
        """Returns the page, or what came in its place."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=TIMEOUT_SECONDS)
        try:
            connection.request(method, path, headers={"Cookie": f"sessionid={self.cookie}"})
            response = connection.getresponse()
            page = response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            return repr(error)
        finally:
            connection.close()
        cookie = SimpleCookie(response.getheader("Set-Cookie", "")).get("sessionid")
        if cookie is not None:
            self.cookie = cookie.value
        return page if response.status == 200 else f"status {response.status}"

    def expect(self, path: str, expected: str) -> bool:
        page = self.ask("POST", path)
        if page != expected:
            when = time.strftime("%H:%M:%S", time.gmtime())
            self.failures.append(f"{when}: {self.name} got {page!r} in place of {expected!r}")
        return page == expected

    def stay(self) -> None:
        """Logs in unless it is logged in, and finds all its earlier visits in its session."""
        if self.visits == 0:
            self.expect(f"/login/{self.name}", f"hello {self.name}")
        self.visits += 1
        if not self.expect("/visit", f"visit {self.visits} of {self.name}"):
            self.visits = 0

    def come_and_go(self) -> None:
        """Logs in and out. The old cookie must then be worth nothing."""
        self.stay()
        old = self.cookie
        self.expect("/logout", "goodbye")
        self.cookie, self.visits = old, 0
        self.expect("/visit", "logged out")

    def repeat(self, one_round: Callable[[], None]) -> None:
        while True:
            one_round()
            self.rounds += 1
            time.sleep(ROUND_PAUSE_SECONDS)


def main(port: int) -> None:
    failures: list[str] = []
    visitors = [Visitor(f"user{number}", port, failures) for number in range(RESIDENTS + GUESTS)]
    while (page := visitors[0].ask("GET", "/health")) != "ok":
        print(f"the site is not up yet: {page}", flush=True)
        time.sleep(1)
    for number, visitor in enumerate(visitors):
        one_round = visitor.stay if number < RESIDENTS else visitor.come_and_go
        threading.Thread(target=visitor.repeat, args=[one_round], daemon=True).start()
    while True:
        rounds = [visitor.rounds for visitor in visitors]
        report = {"rounds": rounds, "failed": len(failures), "first": failures[:FAILURES_SHOWN]}
        print(json.dumps(report), flush=True)
        time.sleep(1)


if __name__ == "__main__":
    main(int(sys.argv[1]))
