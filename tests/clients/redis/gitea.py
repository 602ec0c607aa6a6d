"""Runs Gitea with its queues and its cache on the Redis API, and calls its HTTP API."""

import json
import os
import shutil
import socket
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Thread
from typing import Any

from harness import PATIENCE_SECONDS, ROOT, claimed_ports, environment, eventually, run, started

PACKAGE = "gitea=1.25.5"
NOBODY = 65534
SETTINGS = """
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = {port}
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
SQLITE_JOURNAL_MODE = WAL
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false
[log]
logger.router.MODE =
[queue]
TYPE = redis
CONN_STR = {url}
[cache]
ADAPTER = redis
HOST = {url}
[webhook]
ALLOWED_HOST_LIST = loopback
"""


@dataclass
class Gitea:
    port: int
    token: str

    def call(self, path: str, posted: object = None) -> Any:
        method, body = ("GET", None) if posted is None else ("POST", json.dumps(posted))
        headers = {"Authorization": f"token {self.token}", "Content-Type": "application/json"}
        with closing(HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE_SECONDS)) as http:
            http.request(method, f"/api/v1/{path}", body, headers)
            reply = http.getresponse()
            text = reply.read()
        assert reply.status < 300, text
        return json.loads(text)


@contextmanager
def gitea(url: str, log: Path) -> Iterator[Gitea]:
    """It has one user, whose name is ada."""
    programs = Path(run([ROOT / "tests/conda-package", PACKAGE], ROOT, os.environ).strip())
    with TemporaryDirectory() as name, claimed_ports() as port:
        home = Path(name)
        (home / "app.ini").write_text(SETTINGS.format(port=port, url=url))
        words = [str(programs / "gitea"), f"--work-path={home}", f"--config={home / 'app.ini'}"]
        if os.getuid() == 0:
            # Gitea does not run as root, and another user cannot enter our folders.
            words[0] = shutil.copy(words[0], name)
            for path in [home, *home.iterdir()]:
                os.chown(path, NOBODY, NOBODY)
            words = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", *words]
        env = environment(HOME=name)
        run([*words, "migrate"], home, env)
        user = ["--username=ada", "--email=ada@example.com", "--random-password", "--access-token"]
        said = run(
            [*words, "admin", "user", "create", *user, "--must-change-password=false"], home, env
        )
        (token,) = (line.split()[-1] for line in said.splitlines() if "Access token" in line)
        with started([*words, "web"], home, log, HOME=name) as server:
            server.await_line("Starting new Web server")
            eventually("Gitea listens", lambda: is_listening(port))
            yield Gitea(port, token)


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextmanager
def webhook() -> Iterator[tuple[str, list[Any]]]:
    """Gives a URL, and a list that gets the events that are posted to it."""
    events: list[Any] = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            events.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response_only(204)
            self.end_headers()

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever, args=[0.05]).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}", events
        finally:
            server.shutdown()
