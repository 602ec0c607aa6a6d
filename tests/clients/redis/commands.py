"""The commands that serve the sites of Django, Flask and Express, as the manual sets them up."""

import os
import sys
from pathlib import Path

from harness import run
from page import settings

HERE = Path(__file__).parent
# The application, and a name in its block of settings in the manual.
PYTHON_SITES = {
    "Django's sessions": ("django_site:app", "CACHES"),
    "Flask-Session": ("flask_site:sessions()", "SESSION_REDIS"),
    "Flask-Limiter": ("flask_site:limited()", "RATELIMIT_STORAGE_URI"),
}
EXPRESS_SITES = {"connect-redis": "sessions", "express-rate-limit": "limited"}


def command_of(software: str, url: str, folder: Path, more: str = "") -> list[str]:
    """PORT stands for the port of the site. `more` is added to the settings of one in Python."""
    if software in EXPRESS_SITES:
        node = run([HERE / "express/install"], HERE, os.environ).split(":")[0] + "/node"
        return [node, str(HERE / "express/site.js"), EXPRESS_SITES[software], url, "PORT"]
    app, name = PYTHON_SITES[software]
    (folder / "settings.py").write_text(settings(name, url) + more)
    options = ["--threads=4", "--no-control-socket", f"--pythonpath={HERE / 'apps'}"]
    return [sys.executable, "-m", "gunicorn", *options, app, "--bind=127.0.0.1:PORT"]
