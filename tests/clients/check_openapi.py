"""Runs schemathesis on an unsecured cluster, and a secured one with a leader. See `openapi`."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

from harness import COMMAND_SECONDS_MAX, OPEN, USER, claimed_ports, cluster, environment

LED = """
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata: {name: demo}
spec: {replicas: 3, mode: Leader, security: {mode: Required, users: [{name: shop, write: ["*"]}]}}
"""


def check(manifest: str, phases: str, folder: Path) -> int:
    with claimed_ports() as port, cluster(manifest, folder, port):
        words = [
            str(Path(sys.executable).with_name("schemathesis")),
            f"--config-file={Path(__file__).with_name('schemathesis.toml').resolve()}",
            "run",
            f"--phases={phases}",
            f"--seed={os.environ.get('SEED', '1')}",
            f"--max-examples={os.environ.get('EXAMPLES', '40')}",
            "--generation-database=none",
            "--suppress-health-check=all",
            "--max-redirects=0",
        ]
        user, scheme = folder / USER, "http"
        if user.exists():
            token, scheme = (user / "token").read_text().strip(), "https"
            words += [f"--tls-verify={user / 'ca.crt'}", f"--header=Authorization: Bearer {token}"]
        words.append(f"{scheme}://localhost:{port}/v1/openapi.json")
        done = subprocess.run(words, cwd=folder, env=environment(), timeout=COMMAND_SECONDS_MAX)
        return done.returncode


def main() -> int:
    codes = []
    for manifest, phases in [(OPEN, "examples,coverage,fuzzing"), (LED, "examples,fuzzing")]:
        with tempfile.TemporaryDirectory() as folder:
            codes.append(check(manifest, phases, Path(folder)))
    return int(any(codes))


if __name__ == "__main__":
    sys.exit(main())
