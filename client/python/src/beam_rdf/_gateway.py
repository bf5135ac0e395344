"""HTTP/1.1 to one gateway, over connections that are used again.

Only the host of the gateway's URL is ever contacted: redirects are not followed, and no proxy is used.

A query may take long, so silence alone is no failure. While a gateway is silent, a second connection asks whether it still
serves HTTP. A frozen process or a lost datacenter is thus noticed within seconds.
"""

import contextlib
import enum
import http.client
import io
import math
import os
import socket
import ssl
import time
import weakref
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlsplit

from ._errors import ProtocolError, TlsError

# Enough for two lost packets of a TCP handshake.
_CONNECT_SECONDS = 5.0
# A silent gateway is checked after this long, and then at intervals that double.
_CHECK_AFTER_SECONDS = 2.0
_CHECK_AFTER_SECONDS_MAX = 8.0
# Further connections, which a burst of threads has opened, are closed after their request.
_IDLE_MAX = 32
_READ_BYTES = 1 << 18
# The system probes a silent connection, which a firewall may have dropped, and gives it up after a minute.
_KEEPALIVE = {"TCP_KEEPIDLE": 30, "TCP_KEEPINTVL": 10, "TCP_KEEPCNT": 3}

_NETWORK_ERRORS = (OSError, http.client.HTTPException)


class Stage(enum.Enum):
    """How far an exchange had come when it broke."""

    UNSENT = "the request was not sent"
    UNANSWERED = "no response arrived"
    OVERDUE = "no response arrived within the time limit"
    CUT_OFF = "the response was cut off"


class Broken(Exception):
    """The network or the gateway has failed during an exchange."""

    def __init__(self, url: str, stage: Stage, cause: BaseException) -> None:
        reason = "the connection was closed" if isinstance(cause, http.client.IncompleteRead) else cause
        super().__init__(f"{url}: {stage.value} ({reason})")
        self.stage = stage


class _Overdue(TimeoutError):
    """A gateway has been silent for longer than the request allows."""


@dataclass(frozen=True)
class Body:
    """The body of a request. Each call of `chunks` begins at its start."""

    media_type: str
    length: int
    chunks: Callable[[], Iterable[bytes]]

    @staticmethod
    def of(media_type: str, content: bytes) -> Body:
        return Body(media_type, len(content), lambda: [content])


class Gateway:
    """The address of a gateway, with its idle connections. Threads may share it."""

    def __init__(self, url: str, tls: ssl.SSLContext | None) -> None:
        parts = urlsplit(url)
        self.url = url
        self.failed_at = -math.inf
        self._tls = tls if parts.scheme == "https" else None
        self._host = parts.hostname or ""
        self._port = parts.port or (443 if self._tls else 80)
        self._authority = parts.netloc
        self._prefix = parts.path
        self._idle: deque[_Connection] = deque()

    def send(self, method: str, target: str, headers: Mapping[str, str], body: Body | None, silence: float) -> Response:
        """Sends a request, and returns when the head of its response is there. `silence` limits each wait, in seconds."""
        try:
            connection = self._idle_connection() or _Connection(self._connect(), self._check)
        except OSError as error:
            is_refusal = isinstance(error, ssl.SSLError) and not isinstance(
                error, (ssl.SSLEOFError, ssl.SSLZeroReturnError)
            )
            if is_refusal:
                advice = "Check the URL. For a private authority, name its certificate with `tls_ca`"
                raise TlsError(f"no secure connection to {self.url}: {error}. {advice}") from error
            raise Broken(self.url, Stage.UNSENT, error) from error

        connection.silence_max = silence
        try:
            return self._exchange(connection, self._head(method, target, headers, body), body)
        except BaseException:
            connection.close()
            raise

    def close(self) -> None:
        """Closes the idle connections."""
        while (connection := self._pop()) is not None:
            connection.close()

    def _exchange(self, connection: _Connection, head: bytes, body: Body | None) -> Response:
        send_error = connection.write_all(head, body.chunks() if body else [])
        if isinstance(send_error, TimeoutError):
            raise Broken(self.url, Stage.UNSENT, send_error) from send_error

        # A gateway that refuses a request says why and closes the connection, without reading the rest of the body.
        message = http.client.HTTPResponse(connection)  # type: ignore[arg-type]
        try:
            message.begin()
            # http.client takes the end of the connection for the end of the headers.
            if connection.has_ended:
                raise http.client.IncompleteRead(b"")
        except _NETWORK_ERRORS as error:
            if send_error is not None:
                raise Broken(self.url, Stage.UNSENT, send_error) from send_error
            raise Broken(self.url, Stage.OVERDUE if isinstance(error, _Overdue) else Stage.UNANSWERED, error) from error

        is_reusable = send_error is None and not message.will_close and message.status < 400
        return Response(self.url, message, connection, self._keep if is_reusable else _Connection.close)

    def _head(self, method: str, target: str, headers: Mapping[str, str], body: Body | None) -> bytes:
        fields = {"Host": self._authority, "User-Agent": "beam-rdf", "Accept-Encoding": "identity", **headers}
        if body is not None:
            fields["Content-Type"] = body.media_type
        if method != "GET":
            fields["Content-Length"] = str(body.length if body else 0)
        lines = [f"{method} {self._prefix}{target} HTTP/1.1", *(f"{name}: {value}" for name, value in fields.items())]
        return "\r\n".join([*lines, "", ""]).encode("ascii")

    def _connect(self) -> socket.socket:
        plain = socket.create_connection((self._host, self._port), _CONNECT_SECONDS)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        plain.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for option, value in _KEEPALIVE.items():
            if hasattr(socket, option):
                plain.setsockopt(socket.IPPROTO_TCP, getattr(socket, option), value)
        return self._tls.wrap_socket(plain, server_hostname=self._host) if self._tls else plain

    def _check(self) -> None:
        """Raises TimeoutError unless the gateway still serves HTTP."""
        try:
            with self._connect() as probe:
                probe.sendall(self._head("GET", "/health/live", {"Connection": "close"}, None))
                probe.recv(_READ_BYTES)
        except ConnectionError:
            # The host is there. A gateway that is stopping has closed its port, but still finishes its requests.
            return
        except OSError as error:
            raise TimeoutError("the gateway does not answer a health check either") from error

    def _idle_connection(self) -> _Connection | None:
        while (connection := self._pop()) is not None:
            if connection.is_usable():
                return connection
            connection.close()
        return None

    def _pop(self) -> _Connection | None:
        try:
            return self._idle.pop()
        except IndexError:
            return None

    def _keep(self, connection: _Connection) -> None:
        if len(self._idle) < _IDLE_MAX:
            self._idle.append(connection)
        else:
            connection.close()


class Response:
    """A response whose body has not been read yet. Read it to its end, or close it."""

    def __init__(
        self,
        url: str,
        message: http.client.HTTPResponse,
        connection: _Connection,
        release: Callable[[_Connection], None],
    ) -> None:
        self.url = url
        self.status = message.status
        self.headers = message.headers
        self._message = message
        self._connection: _Connection | None = connection
        self._release = release

    def read(self) -> bytes:
        """Returns the whole body, or raises Broken."""
        return b"".join(self.chunks())

    def lines(self) -> Iterator[bytes]:
        """Yields the lines as they arrive, without their line feeds. The beginning of a line that is cut off is never yielded."""
        begun: list[bytes] = []
        for chunk in self.chunks():
            *complete, rest = chunk.split(b"\n")
            if complete:
                complete[0] = b"".join([*begun, complete[0]])
                begun.clear()
                yield from complete
            begun.append(rest)
        # The answer to ASK is the only line without an end.
        rest = b"".join(begun)
        if rest in (b"true", b"false"):
            yield rest
        elif rest:
            raise Broken(self.url, Stage.CUT_OFF, EOFError("it ends in the middle of a line"))

    def chunks(self) -> Iterator[bytes]:
        """Yields the body as it arrives, and raises Broken unless all of it does."""
        message = self._message
        try:
            has_marked_end = message.chunked or message.length is not None
            if not has_marked_end and self.status < 300:
                raise ProtocolError(
                    f"the response of {self.url} has neither a length nor chunks, so a result that was cut off would look "
                    "complete: let the proxy speak HTTP/1.1"
                )
            while chunk := message.read1(_READ_BYTES):
                yield chunk
            # http.client takes an early end of the connection for the end of a body that has a length.
            if message.length:
                raise http.client.IncompleteRead(b"", message.length)
            connection, self._connection = self._connection, None
            if connection is not None:
                self._release(connection)
        except _NETWORK_ERRORS as error:
            raise Broken(self.url, Stage.CUT_OFF, error) from error
        finally:
            self.close()

    def close(self) -> None:
        """Gives up the rest of the body. Another thread may call this to end a read that waits."""
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.close()


class _Connection:
    """A socket that waits for as long as its gateway is alive. It belongs to the process that has opened it."""

    def __init__(self, opened: socket.socket, check: Callable[[], None]) -> None:
        self.silence_max = math.inf
        self.has_ended = False
        """A read has met the end of the input."""
        self._socket = opened
        self._check = check
        self._process = os.getpid()
        self._close_socket = weakref.finalize(self, opened.close)

    def is_usable(self) -> bool:
        """Whether an idle connection is still open. The gateway sends nothing on it, unless it closes it."""
        if self._process != os.getpid():
            return False
        self._socket.setblocking(False)
        try:
            self._socket.recv(1)
        except OSError as error:
            return isinstance(error, (BlockingIOError, ssl.SSLWantReadError))
        return False

    def write_all(self, head: bytes, chunks: Iterable[bytes]) -> OSError | None:
        """Returns an error of the network, so that the caller can tell it from an error of reading the chunks."""
        error = self._write(head)
        remaining = iter(chunks)
        while error is None and (chunk := next(remaining, None)) is not None:
            error = self._write(chunk)
        return error

    def _write(self, data: bytes) -> OSError | None:
        unsent = memoryview(data)
        try:
            while unsent:
                unsent = unsent[self._patiently(self._socket.send, unsent) :]
        except OSError as error:
            return error
        return None

    def read_into(self, buffer: Any) -> int:
        count = self._patiently(self._socket.recv_into, buffer)
        self.has_ended = count == 0
        return count

    def _patiently(self, transfer: Callable[[Any], int], buffer: Any) -> int:
        if self._process != os.getpid():
            raise ConnectionError("the connection belongs to the parent process")
        give_up_at = time.monotonic() + self.silence_max
        wait = _CHECK_AFTER_SECONDS
        while (remaining := give_up_at - time.monotonic()) > 0:
            self._socket.settimeout(min(wait, remaining))
            wait = min(2 * wait, _CHECK_AFTER_SECONDS_MAX)
            try:
                return transfer(buffer)
            except TimeoutError as error:
                # An error number means that the system has given up the connection.
                if error.errno is not None:
                    raise
            if give_up_at - time.monotonic() > _CONNECT_SECONDS:
                self._check()
        raise _Overdue(f"silent for {self.silence_max:g} s")

    def makefile(self, _mode: str) -> io.BufferedReader:
        """The input of an `HTTPResponse`."""
        return io.BufferedReader(_Input(self))

    def close(self) -> None:
        # Only a shutdown wakes a thread that waits. In a child process, it would also end the parent's connection.
        if self._process == os.getpid():
            with contextlib.suppress(OSError):
                socket.socket.shutdown(self._socket, socket.SHUT_RDWR)
        self._close_socket()


class _Input(io.RawIOBase):
    def __init__(self, connection: _Connection) -> None:
        self._connection = connection

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        return self._connection.read_into(buffer)
