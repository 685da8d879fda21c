"""Starts a broker, a mock of the model, both workers and the web server, for `make run` too."""

import os
import re
import signal
import subprocess
import sys
import threading
from contextlib import ExitStack, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from tempfile import TemporaryDirectory

from demo.process import Process

APPLICATION = Path(__file__).parents[1]


class Model(ThreadingHTTPServer):
    """Answers with a page's first word in capitals. It refuses the page `refuse`."""

    request_queue_size = 64

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Call)
        self.pages: list[str] = []
        self.may_answer = threading.Event()
        """While it is cleared, pages that start with `slow` get no answer."""
        self.may_answer.set()


class Call(BaseHTTPRequestHandler):
    server: Model

    def do_POST(self) -> None:
        page = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self.server.pages.append(page)
        if page.startswith("slow"):
            self.server.may_answer.wait()
        with suppress(ConnectionError):  # A cancelled part has closed its connection.
            self.send_response(400 if page == "refuse" else 200)
            self.end_headers()
            self.wfile.write(page.split()[0].upper().encode())

    def log_message(self, *_: object) -> None:
        pass


class Stack(ExitStack):
    def start(self) -> None:
        self.folder = Path(self.enter_context(TemporaryDirectory()))
        self.model = self.enter_context(Model())
        threading.Thread(target=self.model.serve_forever, daemon=True).start()
        self.callback(self.model.shutdown)
        self.callback(self.model.may_answer.set)
        (self.folder / "uploads").mkdir()
        self._environment = {k: v for k, v in os.environ.items() if not k.startswith("TANDA")} | {
            "UPLOADS": str(self.folder / "uploads"),
            "MODEL_URL": f"http://127.0.0.1:{self.model.server_port}",
        }
        self._broker_address = "127.0.0.1:0"
        self.start_broker()
        self._environment["TANDA_URL"] = self.broker_url = f"http://{self._broker_address}"
        python = sys.executable
        subprocess.run([python, "pipeline.py"], cwd=APPLICATION, env=self._environment, check=True)
        self._start("documents", python, "-m", "tanda", "worker", "pipeline:jobs")
        self._start("parts", "node", "summarize.ts")
        web = self._start("web", python, "-m", "uvicorn", "web:app", "--port=0")
        web.wait_for_log("http://127.0.0.1:")
        self.url: str = re.findall(r"http://127\.0\.0\.1:\d+", web.log.read_text())[0]

    def start_broker(self) -> None:
        """A later call uses the same data and port."""
        options = [f"--data-dir={self.folder}/data", f"--http={self._broker_address}"]
        options += ["--fila=127.0.0.1:0", "--no-amqp", "--no-firemq", "--no-amaquet"]
        self.broker = self._start("broker", os.environ.get("TANDA", "tanda"), "serve", *options)
        self.broker.wait_for_log("ready in")
        [self._broker_address] = re.findall(r"http listening on (\S+)", self.broker.log.read_text())

    def _start(self, name: str, *command: str) -> Process:
        log = self.folder / f"{name}.log"
        process = Process(list(command), log, cwd=APPLICATION, env=self._environment)
        self.callback(process.stop, signal.SIGKILL)
        return process


if __name__ == "__main__":
    with Stack() as stack, suppress(KeyboardInterrupt):
        stack.start()
        print(f"application: {stack.url}\nbroker's web UI: {stack.broker_url}\nCtrl-C stops both")
        signal.pause()
