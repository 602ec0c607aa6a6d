"""A Django site that keeps its sessions only in its Redis cache. It knows nothing of driftkv.

REDIS_URL names the cache, and REDIS_CA the file with the CA of a `rediss` URL.
"""

import os
import secrets

from django.conf import settings
from django.core.cache import cache
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, HttpResponse
from django.urls import path
from redis.backoff import ExponentialBackoff
from redis.retry import Retry

# Django retries nothing by default, and takes any error for a missing session.
options: dict[str, object] = {"retry": Retry(ExponentialBackoff(), 3)}
if "REDIS_CA" in os.environ:
    options["ssl_ca_certs"] = os.environ["REDIS_CA"]

settings.configure(
    ALLOWED_HOSTS=["127.0.0.1"],
    CACHES={
        "default": {
            "BACKEND": "django.core.cache.backends.redis.RedisCache",
            "LOCATION": os.environ["REDIS_URL"],
            "OPTIONS": options,
        }
    },
    # Without this, the cause of an error would only be mailed to administrators.
    LOGGING={
        "version": 1,
        "disable_existing_loggers": False,
        "handlers": {"stderr": {"class": "logging.StreamHandler"}},
        "root": {"handlers": ["stderr"]},
    },
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
    ROOT_URLCONF=__name__,
    SECRET_KEY=secrets.token_hex(32),
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
    USE_I18N=False,
    USE_TZ=False,
    # The image of the suite's own cluster has no time zones.
    TIME_ZONE=None,
)


def health(request: HttpRequest) -> HttpResponse:
    cache.get("health")
    return HttpResponse("ok")


def login(request: HttpRequest, name: str) -> HttpResponse:
    request.session.cycle_key()
    request.session.update({"name": name, "visits": 0})
    return HttpResponse(f"hello {name}")


def visit(request: HttpRequest) -> HttpResponse:
    if "name" not in request.session:
        return HttpResponse("logged out")
    request.session["visits"] += 1
    return HttpResponse(f"visit {request.session['visits']} of {request.session['name']}")


def logout(request: HttpRequest) -> HttpResponse:
    request.session.flush()
    return HttpResponse("goodbye")


urlpatterns = [
    path("health", health),
    path("login/<name>", login),
    path("visit", visit),
    path("logout", logout),
]
application = get_wsgi_application()
