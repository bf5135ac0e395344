"""What the tests share: one database, gateways for it, and a proxy that loses or damages responses.

BEAM names the program. `tests/clients/python.sh` runs all tests, and `python -m unittest` in this directory does with PYTHONPATH=../src.
"""

import atexit
import contextlib
import functools
import http.client
import json
import os
import re
import socket
import subprocess
import tempfile
import threading
import time
import unittest
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import urlsplit

import beam_rdf

BEAM = os.environ.get("BEAM") or str(Path(__file__).parents[3] / "target/debug/beam")
PATIENCE_SECONDS = 120
AWKWARD_TEXT = '" } ; DROP ALL # \\u0041 \\" \t\r\n\x00\x1c\x85\u2028 é 😀 ?x $y &a=b+%20 <urn:a>'


@functools.cache
def database() -> beam_rdf.Server:
    """The database of all tests. Each test writes below IRIs of its own."""
    return beam_rdf.serve(program=BEAM)


def beam(*arguments: str) -> str:
    """Runs a command on that database."""
    done = subprocess.run(
        [BEAM, *arguments], cwd=database().directory, env={}, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


def new_iri() -> beam_rdf.IRI:
    return beam_rdf.IRI(uuid.uuid4().urn)


def new_database(url: str | None = None) -> beam_rdf.Client:
    """A client of an empty database, for a test that looks at all facts. `url` is that of a proxy."""
    name = database().create_database(uuid.uuid4().hex).database
    return beam_rdf.connect(url or database().url, database=name)


def stored(db: beam_rdf.Client | beam_rdf.Transaction) -> set[tuple[object, ...]]:
    """All facts as they are stored, each with its graph or None."""
    return set(map(tuple, db.query("SELECT ?s ?p ?o ?g { { ?s ?p ?o } UNION { GRAPH ?g { ?s ?p ?o } } }").terms()))


def numbers(digits: int) -> str:
    """A query whose result has 10 ** digits rows."""
    return "SELECT * {" + "".join(f"VALUES ?d{n} {{ 0 1 2 3 4 5 6 7 8 9 }} " for n in range(digits)) + "}"


def eventually[T](what: str, look: Callable[[], T | None]) -> T:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not (found := look()):
        assert time.monotonic() < deadline, f"timed out until {what}"
        time.sleep(0.01)
    return found


class Gateway:
    """A process of `beam http`."""

    def __init__(self, *options: str, listen: str = "127.0.0.1:0") -> None:
        with tempfile.NamedTemporaryFile() as log:
            # Another test may have left a file of tokens.
            access = [] if {"--tokens", "--public"} & set(options) else ["--no-tokens"]
            command = [BEAM, "http", "--listen", listen, *options, *access]
            self.process = subprocess.Popen(command, cwd=database().directory, env={}, stdout=log, stderr=log)
            atexit.register(self.kill)
            address = re.compile(r"(https?://127\.0\.0\.1:[0-9]+)/")
            self.url = eventually("a gateway listens", lambda: address.search(Path(log.name).read_text()))[1]

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


@dataclass
class Exchange:
    """A request that a proxy has received."""

    method: str
    target: str
    headers: dict[str, str]
    body: bytes

    def forward(self) -> tuple[int, dict[str, str], bytes]:
        """Returns the status, the headers and the body with which the database answers."""
        with contextlib.closing(http.client.HTTPConnection(urlsplit(database().url).netloc)) as connection:
            connection.request(self.method, self.target, self.body, self.headers)
            response = connection.getresponse()
            framing = ("content-length", "transfer-encoding")
            return (
                response.status,
                {name: value for name, value in response.getheaders() if name not in framing},
                response.read(),
            )


Fault = Callable[[Exchange], bytes]
"""Returns the bytes that a proxy sends before it closes the connection."""


def response(status: int, headers: dict[str, str], body: bytes = b"") -> bytes:
    return head(status, {**headers, "content-length": str(len(body))}) + body


def head(status: int, headers: dict[str, str]) -> bytes:
    fields = "".join(f"{name}: {value}\r\n" for name, value in {**headers, "connection": "close"}.items())
    return f"HTTP/1.1 {status} Status\r\n{fields}\r\n".encode()


def passed_on(exchange: Exchange) -> bytes:
    return response(*exchange.forward())


def answer_lost(exchange: Exchange) -> bytes:
    exchange.forward()
    return b""


def request_lost(_exchange: Exchange) -> bytes:
    return b""


def refusal(status: int, code: str) -> Fault:
    return lambda _: response(status, {}, json.dumps({"code": code, "detail": code}).encode())


class Proxy:
    """Stands before the database. Each request gets the next of `faults`, and `usually` once there are none."""

    def __init__(self, test: unittest.TestCase, *faults: Fault, usually: Fault = passed_on) -> None:
        self.faults = list(faults)
        self.usually = usually
        self.seen: list[Exchange] = []
        proxy = self

        class Handler(BaseHTTPRequestHandler):
            def serve(self) -> None:
                if self.path == "/health/live":
                    self.wfile.write(response(200, {}))
                    return
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                exchange = Exchange(self.command, self.path, dict(self.headers.items()), body)
                proxy.seen.append(exchange)
                self.wfile.write((proxy.faults.pop(0) if proxy.faults else proxy.usually)(exchange))

            do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = serve

        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        test.addCleanup(server.server_close)
        test.addCleanup(server.shutdown)
        self.url = f"http://127.0.0.1:{server.server_port}"


def refusing_url(test: unittest.TestCase) -> str:
    """The URL of a port that belongs to the test, and on which nothing listens."""
    bound = socket.socket()
    test.addCleanup(bound.close)
    bound.bind(("127.0.0.1", 0))
    return f"http://127.0.0.1:{bound.getsockname()[1]}"
