"""A web shop that keeps its carts in driftkv.

A cart is one map, with a counter for each product and a field for the note. So a click needs no
read, no lock and no merge, and clicks on different copies of the shop never overwrite each other.
The address of a cart is its only secret. Everyone who has it shops into the same cart.
"""

import os
import secrets

import driftkv
from flask import Flask, abort, redirect, render_template, request, url_for
from werkzeug import Response

from .catalog import PRODUCTS

NOTE = "note"
NOTE_LENGTH_MAX = 200
CART = "/carts/<string(maxlength=64):cart>"

# Connecting waits for nothing, so the shop also starts while the cluster is away.
client = driftkv.connect(
    os.environ.get("SHOP_ADDRESS"),
    credentials=os.environ.get("DRIFTKV_CREDENTIALS"),
    timeout=float(os.environ.get("SHOP_TIMEOUT_SECONDS", "10")),
)
carts = client.bucket("carts")
app = Flask(__name__)
app.config["MAX_CONTENT_LENGTH"] = 4096


@app.get("/")
def begin() -> Response:
    return back_to(secrets.token_urlsafe(16))


@app.get(CART)
def show(cart: str) -> str:
    content = carts.map(cart).get()
    counts = {name: count for name in PRODUCTS if (count := content.counts.get(name, 0)) > 0}
    return render_template(
        "cart.html",
        cart=cart,
        products=PRODUCTS,
        counts=counts,
        total=sum(PRODUCTS[name].cents * count for name, count in counts.items()),
        note=content.fields.get(NOTE, b"").decode(errors="replace"),
        note_length_max=NOTE_LENGTH_MAX,
    )


@app.post(f"{CART}/add")
def add(cart: str) -> Response:
    # The client may have to try several nodes. The amount still counts once.
    carts.map(cart).add(chosen_product(), 1)
    return back_to(cart)


@app.post(f"{CART}/remove")
def remove(cart: str) -> Response:
    # What somebody else adds at the same moment stays in the cart.
    carts.map(cart).remove(chosen_product())
    return back_to(cart)


@app.post(f"{CART}/note")
def leave_note(cart: str) -> Response:
    note = request.form["note"]
    if len(note) > NOTE_LENGTH_MAX:
        abort(400, f"A note has at most {NOTE_LENGTH_MAX} characters.")
    carts.map(cart).put(NOTE, note.encode())
    return back_to(cart)


@app.get("/healthz")
def health() -> str:
    # This does not ask the cluster, because restarting the shop would not mend that.
    return "ok\n"


@app.errorhandler(driftkv.Error)
def apologise(error: driftkv.Error) -> tuple[str, int]:
    """The client has retried until its deadline. Another click would be another increment."""
    app.logger.error("%s failed: %s", request.endpoint, error)
    cart = (request.view_args or {})["cart"]
    return render_template("sorry.html", cart=cart, maybe_applied=error.maybe_applied), 503


@app.after_request
def protect(response: Response) -> Response:
    response.headers["Content-Security-Policy"] = "default-src 'self'; script-src 'none'"
    response.headers["Referrer-Policy"] = "no-referrer"
    response.headers.setdefault("Cache-Control", "no-store")
    return response


@app.template_filter()
def euros(cents: int) -> str:
    return f"€{cents // 100}.{cents % 100:02}"


def chosen_product() -> str:
    name = request.form["product"]
    if name not in PRODUCTS:
        abort(400, "The shop does not sell that.")
    return name


def back_to(cart: str) -> Response:
    """After a redirect, reloading the page does not repeat the click."""
    return redirect(url_for("show", cart=cart), 303)
