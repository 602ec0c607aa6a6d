"""Sites with Flask-Session and with Flask-Limiter. The file settings.py comes from the manual."""

from pathlib import Path

from flask import Flask, session
from flask_limiter import Limiter
from flask_limiter.util import get_remote_address
from flask_session import Session  # type: ignore[import-untyped]


def configured() -> Flask:
    app = Flask(__name__)
    app.config.from_pyfile(Path("settings.py").resolve())
    return app


def sessions() -> Flask:
    app = configured()
    Session(app)

    @app.get("/login/<user>")
    def login(user: str) -> str:
        session["user"] = user
        return user

    @app.get("/whoami")
    def whoami() -> str:
        return str(session.get("user", "nobody"))

    @app.get("/logout")
    def logout() -> str:
        session.clear()
        return "nobody"

    return app


def limited() -> Flask:
    app = configured()
    Limiter(get_remote_address, app=app, default_limits=["50 per hour"])
    app.add_url_rule("/", "home", lambda: "welcome")
    return app
