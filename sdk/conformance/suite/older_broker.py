"""The HTTP API of a broker that has no reports yet."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from .broker import Broker


@contextmanager
def older_broker(broker: Broker, status: int, code: str) -> Iterator[str]:
    """Yields a URL that refuses the routes of reports, and forwards all others. It has no upgrades."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            sent = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            path = self.path.removeprefix("/api/")
            if "/reports" in path:
                answer = status, {"error": {"code": code, "message": "no reports"}}
            else:
                answer = broker.request(self.command, path, json.loads(sent or "null"))
            if "/job-settings" in path:
                answer[1].pop("has_reports", None)
            body = b"" if answer[1] is None else json.dumps(answer[1]).encode()
            self.send_response(answer[0])
            self.send_header("Content-Length", str(len(body)))
            self.send_header("Connection", "close")
            self.end_headers()
            self.wfile.write(body)

        def do_POST(self) -> None:
            self.do_GET()

        def do_DELETE(self) -> None:
            self.do_GET()

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
