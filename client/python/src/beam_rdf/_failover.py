"""Sends a request to one gateway after the other until it has an answer, and keeps the session."""

import enum
import logging
import math
import os
import random
import re
import ssl
import threading
import time
import weakref
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from urllib.parse import urlencode

from . import _errors, _version
from ._errors import (
    BeamError,
    ConflictError,
    IncompleteResultError,
    OutcomeUnknownError,
    ParseError,
    ProtocolError,
    TimeLimitError,
    TlsError,
    TransactionLostError,
    UnavailableError,
    ViolationError,
)
from ._gateway import Body, Broken, Gateway, Response, Stage
from ._version import Version

LOG = logging.getLogger("beam_rdf")

# A gateway that has failed comes last for this long. Then the order of the URLs counts again.
_AVOID_SECONDS = 60.0
# A request that has run into a limit, or was cut off, may itself be the cause. So it gets only one more gateway.
_COSTLY_ATTEMPTS_MAX = 2
_FIRST_PAUSE_SECONDS = 0.02
_LONGEST_PAUSE_SECONDS = 1.0


class Kind(enum.Enum):
    """What it means to send a request again whose answer is lost."""

    READ = enum.auto()
    """Nothing has changed, so it is sent again."""
    CONTROL = enum.auto()
    """A small request, such as the beginning of a transaction. It cannot be the cause of a failure, so it is always sent again."""
    FEED = enum.auto()
    """A read that goes on at a place, and that has no time limit of its own."""
    WRITE = enum.auto()
    """Its idempotency key keeps it from being applied twice."""
    STEP = enum.auto()
    """A write within a transaction, which would be applied twice. It is never sent again."""
    COMMIT = enum.auto()
    """The transaction's id keeps it from being applied twice."""
    CATALOG = enum.auto()
    """It creates or drops a database, and takes no key. It is not sent again, because the name may have a new database by then."""


@dataclass(frozen=True)
class Request:
    """A request that any gateway can serve."""

    kind: Kind
    method: str
    path: str
    parameters: Sequence[tuple[str, str]] = ()
    headers: dict[str, str] = field(default_factory=dict)
    body: Body | None = None
    accept: str = "application/json"
    key: str | None = None
    silence_seconds: float = math.inf
    reads_recent: bool = False
    """The request asks for the position `recent`, which has the client's own writes only together with its session."""


class Gateways:
    """The gateways of a cluster, in the order of preference. Threads may share them, and so may a child after `fork`."""

    def __init__(
        self,
        urls: Sequence[str],
        token: str | Callable[[], str] | None,
        tls: ssl.SSLContext | None,
        retry_for: float,
        is_session: bool = False,
    ) -> None:
        self.all = [Gateway(url, tls) for url in urls]
        self.retry_for = retry_for
        self.session: Version | None = None
        self.session_lock = threading.Lock()
        self.is_stopped = False
        """The database has ended, and another one may get its port."""
        self._is_session = is_session
        self._token = token
        self._has_reached_any = False
        _ALIVE.add(self)

    def call[T](self, request: Request, read: Callable[[Response], T], retry_for: float | None = None) -> T:
        """Returns what `read` makes of the first successful response. If reading breaks, the request is sent again."""
        if self.is_stopped:
            raise UnavailableError("this database was stopped: call `serve` again")
        attempts = _Attempts(request, self.all)
        try:
            return self._call(request, read, attempts, self.retry_for if retry_for is None else retry_for)
        except Exception as error:
            if attempts.doubt is None or settles_outcome(request.kind, error):
                raise
            raise _outcome_unknown(request, attempts.doubt, error) from error

    def _call[T](self, request: Request, read: Callable[[Response], T], attempts: _Attempts, retry_for: float) -> T:
        for _ in rounds(retry_for):
            for gateway in sorted(attempts.candidates, key=_last_failure):
                try:
                    return self._attempt(gateway, request, read)
                except (Broken, BeamError) as failure:
                    is_unsent = isinstance(failure, Broken) and failure.stage is Stage.UNSENT
                    self._has_reached_any |= not is_unsent
                    attempts.note(gateway, failure)
                    LOG.info("an attempt at %s has failed: %s", gateway.url, failure)
                    gateway.failed_at = time.monotonic()
            # A mistyped URL is reported at once.
            if not self._has_reached_any:
                break
        raise attempts.error()

    def _attempt[T](self, gateway: Gateway, request: Request, read: Callable[[Response], T]) -> T:
        target = f"{request.path}?{urlencode(request.parameters)}" if request.parameters else request.path
        response = gateway.send(request.method, target, self._headers(request), request.body, request.silence_seconds)
        self._has_reached_any = True
        try:
            if response.status >= 300:
                raise _errors.from_response(gateway.url, response.status, response.read())
            if "Beam-Session" in response.headers:
                self.advance_session(_version.parse(response.headers["Beam-Session"]))
            result = read(response)
        except BaseException:
            response.close()
            raise
        gateway.failed_at = -math.inf
        return result

    def _headers(self, request: Request) -> dict[str, str]:
        headers = {"Accept": f"{request.accept}, application/problem+json", **request.headers}
        token = self._token() if callable(self._token) else self._token
        if token is not None:
            headers["Authorization"] = f"Bearer {checked_token(token)}"
        if request.key is not None:
            headers["Idempotency-Key"] = request.key
        session = self.session
        # A gateway reads the latest version unless it gets this header.
        if session is not None and (self._is_session or request.reads_recent):
            headers["Beam-Session"] = str(session)
        return headers

    def avoid(self, url: str) -> None:
        """Notes that a gateway has failed after its response had begun."""
        for gateway in self.all:
            if gateway.url == url:
                gateway.failed_at = time.monotonic()

    def advance_session(self, version: Version) -> None:
        """Makes later queries read at least this version."""
        with self.session_lock:
            self.session = max(version, self.session or version)


class _Attempts:
    """Decides after each failure of a request whether it is sent again."""

    def __init__(self, request: Request, gateways: list[Gateway]) -> None:
        self.candidates = list(gateways)
        self.doubt: Exception | None = None
        """The first failure after which the write may be committed."""
        self._kind = request.kind
        self._costly = 0
        self._failures: dict[str, Exception] = {}

    def note(self, gateway: Gateway, failure: Broken | BeamError) -> None:
        """Raises the error of the call, unless another attempt may succeed."""
        self._failures.pop(gateway.url, None)
        self._failures[gateway.url] = failure
        if self._kind in (Kind.WRITE, Kind.COMMIT, Kind.CATALOG) and _may_be_applied(failure):
            self.doubt = self.doubt or failure
        if self._kind is Kind.CATALOG and self.doubt is not None:
            gateway.failed_at = time.monotonic()
            raise failure

        if isinstance(failure, BeamError) and not isinstance(failure, (UnavailableError, TlsError)):
            raise failure
        if self._kind is Kind.STEP and isinstance(failure, TimeLimitError):
            raise failure
        if self._kind is Kind.STEP and not _was_turned_away(failure):
            raise TransactionLostError(f"the transaction is lost, and nothing is committed: {failure}") from failure

        is_costly = self._is_costly(failure)
        self._costly += is_costly
        if is_costly or isinstance(failure, TlsError):
            self.candidates.remove(gateway)
        if not self.candidates or self._costly == _COSTLY_ATTEMPTS_MAX:
            gateway.failed_at = time.monotonic()
            raise self.error()

    def _is_costly(self, failure: Exception) -> bool:
        if isinstance(failure, Broken):
            return self._kind is Kind.READ and failure.stage in (Stage.CUT_OFF, Stage.OVERDUE)
        return isinstance(failure, TimeLimitError) and self._kind not in (Kind.CONTROL, Kind.FEED)

    def error(self) -> BeamError:
        """The error after the last attempt. A failure of the request itself says more than a gateway that is down."""
        failures = list(self._failures.values())
        telling = next((failure for failure in reversed(failures) if self._is_costly(failure)), failures[-1])
        if isinstance(telling, (TimeLimitError, TlsError)):
            return telling

        error: BeamError
        if isinstance(telling, Broken) and self._is_costly(telling):
            error = cut_off(telling) if telling.stage is Stage.CUT_OFF else TimeLimitError(str(telling))
        else:
            error = UnavailableError("no gateway has served the request: " + "; ".join(map(str, failures)))
        if isinstance(telling, BeamError):
            error.status = telling.status
            error.code = telling.code
        error.__cause__ = telling
        return error


def cut_off(failure: Broken) -> IncompleteResultError:
    """The error for a result that has not arrived whole."""
    return IncompleteResultError(f"the result is incomplete: {failure}. The log of the gateway may have the cause")


def _was_turned_away(failure: Broken | BeamError) -> bool:
    """Whether the request has certainly not reached the cluster."""
    if isinstance(failure, Broken):
        return failure.stage is Stage.UNSENT
    return isinstance(failure, TlsError) or failure.status == 429


def _may_be_applied(failure: Broken | BeamError) -> bool:
    if isinstance(failure, Broken):
        return failure.stage is not Stage.UNSENT
    # Among the gateway's own errors, only 504 leaves the outcome open. A proxy's error says nothing about it.
    is_of_proxy = failure.code is None and (failure.status or 0) >= 500
    is_unreadable = isinstance(failure, ProtocolError) and failure.status is None
    return failure.status == 504 or is_of_proxy or is_unreadable


def settles_outcome(kind: Kind, error: Exception) -> bool:
    """Whether an error shows that the earlier attempts have changed nothing either."""
    if kind is Kind.COMMIT:
        return isinstance(error, (ConflictError, TransactionLostError, ViolationError))
    return isinstance(error, ParseError)


def _outcome_unknown(request: Request, doubt: Exception, last: Exception) -> OutcomeUnknownError:
    advice = f"Repeat the call with key={request.key!r}, and it is applied at most once"
    if request.kind is Kind.CATALOG:
        advice = "Call `databases` to find out"
    elif request.key is None:
        advice = "Call `commit` again, or read what the transaction would have written"
    reasons = str(last) if str(doubt) in str(last) else f"{doubt}; then: {last}"
    error = OutcomeUnknownError(f"the write may or may not be committed: {reasons}. {advice}")
    error.code = "outcome_unknown"
    error.key = request.key
    return error


def _last_failure(gateway: Gateway) -> float:
    return gateway.failed_at if time.monotonic() - gateway.failed_at < _AVOID_SECONDS else -math.inf


def rounds(seconds: float) -> Iterator[bool]:
    """Yields True at once, and then after growing pauses until this long after the first round has ended."""
    yield True
    deadline = time.monotonic() + seconds
    pause = _FIRST_PAUSE_SECONDS
    while (remaining := deadline - time.monotonic()) > 0:
        # Clients that have failed together must not return together. The program's own random numbers stay untouched.
        time.sleep(min(remaining, pause * random.SystemRandom().uniform(0.5, 1.5)))
        pause = min(2 * pause, _LONGEST_PAUSE_SECONDS)
        yield True


def checked_session(session: bool) -> bool:
    """Refuses a version, which the property of the same name takes."""
    if not isinstance(session, bool):
        raise TypeError(f"`session` is True or False, not {session!r}: assign a version to the client's `session`")
    return session


def checked_token(token: str) -> str:
    """Returns a token without the line end or the byte-order mark of its file. The error never shows the token."""
    token = token.lstrip("\ufeff").strip()
    if not re.fullmatch(r"[!-~]+", token):
        raise ValueError("the token is empty, or has spaces or characters that are not ASCII")
    return token


_ALIVE: weakref.WeakSet[Gateways] = weakref.WeakSet()


def _renew_locks() -> None:
    """A thread that held a lock during `fork` does not exist in the child, and would never release it."""
    for gateways in _ALIVE:
        gateways.session_lock = threading.Lock()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_renew_locks)
