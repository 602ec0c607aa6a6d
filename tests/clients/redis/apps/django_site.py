"""Logs users in and out with Django's sessions. The file settings.py comes from the manual."""

import runpy

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, HttpResponse
from django.urls import path


def login(request: HttpRequest, user: str) -> HttpResponse:
    # django.contrib.auth does the same, so that nobody can plant a session.
    request.session.cycle_key()
    request.session["user"] = user
    return HttpResponse(user)


def whoami(request: HttpRequest) -> HttpResponse:
    return HttpResponse(request.session.get("user", "nobody"))


def logout(request: HttpRequest) -> HttpResponse:
    request.session.flush()
    return HttpResponse("nobody")


urlpatterns = [path("login/<user>", login), path("whoami", whoami), path("logout", logout)]
settings.configure(
    ROOT_URLCONF=__name__,
    SECRET_KEY="for tests",
    ALLOWED_HOSTS=["127.0.0.1"],
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
    **{name: value for name, value in runpy.run_path("settings.py").items() if name.isupper()},
)
app = get_wsgi_application()
