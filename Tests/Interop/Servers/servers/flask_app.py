# Flask comes from Debian, so the checker does not see it.
# mypy: disable-error-code="import-not-found, untyped-decorator"
"""A Flask application behind a proxy, set up as Flask's manual advises."""

import os

from flask import Flask, Response, request
from werkzeug.middleware.proxy_fix import ProxyFix

app = Flask(__name__)
app.wsgi_app = ProxyFix(app.wsgi_app, x_host=1)


@app.route("/admin")
@app.route("/admin/<path:_rest>")
@app.route("/", methods=["DELETE", "PURGE"])
@app.route("/<path:_rest>", methods=["DELETE", "PURGE"])
def protected(_rest: str = "") -> Response:
    return Response(status=204, headers={"X-Handler": "protected"})


@app.route("/")
@app.route("/<path:_rest>")
def public(_rest: str = "") -> Response:
    if request.host.partition(":")[0].lower() == "admin.test":
        return protected()
    return Response(status=204, headers={"X-Handler": "open", "X-Target": request.environ["RAW_URI"]})


app.run("127.0.0.1", int(os.environ["PORT"]))
