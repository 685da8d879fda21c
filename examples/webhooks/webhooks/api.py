"""The HTTP API. It uses only the database, so it also works while the broker is down."""

from dataclasses import asdict
from uuid import UUID, uuid4

from flask import Flask, abort, request
from flask.typing import ResponseReturnValue
from psycopg import Connection
from psycopg.errors import ForeignKeyViolation
from werkzeug.exceptions import HTTPException

from . import outbox, store
from .handlers import deliver


def create_app() -> Flask:
    app = Flask(__name__)
    app.config["MAX_CONTENT_LENGTH"] = 256 * 1024
    pool = store.pool()

    @app.post("/tenants/<tenant>/webhooks")
    def create(tenant: str) -> ResponseReturnValue:
        if not isinstance(request.get_json(silent=True), dict):
            abort(400, "send a JSON object, with the content type application/json")
        try:
            with pool.connection() as db:  # The block is one transaction.
                webhook_id = create_webhook(db, tenant, request.get_data())
        except ForeignKeyViolation:
            abort(404, f"the tenant {tenant!r} does not exist")
        return {"id": webhook_id}, 202

    @app.get("/tenants/<tenant>/webhooks/<uuid:webhook_id>")
    def show(tenant: str, webhook_id: UUID) -> ResponseReturnValue:
        result = store.result(tenant, webhook_id)
        if result is None:
            abort(404, f"the tenant {tenant!r} has no webhook {webhook_id}")
        return asdict(result)

    @app.errorhandler(HTTPException)
    def error_as_json(error: HTTPException) -> ResponseReturnValue:
        return {"error": error.description}, error.code or 500

    return app


def create_webhook(db: Connection, tenant: str, body: bytes) -> UUID:
    """Add a webhook and its job to the caller's transaction."""
    webhook_id = uuid4()
    db.execute(
        "INSERT INTO webhooks (id, tenant, body) VALUES (%s, %s, %s)", (webhook_id, tenant, body)
    )
    outbox.enqueue(db, deliver.options(tenant=tenant).prepare(webhook_id))
    return webhook_id
