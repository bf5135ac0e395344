"""The errors of the client, and how an error response of a gateway becomes one of them."""

import json
import re
from typing import Any

# A proxy's error page may be long, and only its beginning says anything.
_FOREIGN_TEXT_MAX = 300


class BeamError(Exception):
    """The base of all errors. A write that raises one has changed nothing, unless it is an `OutcomeUnknownError`."""

    status: int | None = None
    """The HTTP status, if there was a response."""
    code: str | None = None
    """The gateway's name for the reason, such as `no_database`."""


class RequestError(BeamError):
    """The gateway refuses the request as it is."""


class ParseError(RequestError):
    """The SPARQL or the RDF has a mistake. `line` and `column` count from 1."""

    line: int | None = None
    column: int | None = None
    _reason: str | None = None


class ViolationError(RequestError):
    """The write would break the SHACL shapes of the database."""

    report: str | None = None
    """The validation report in N-Triples."""


class LimitError(RequestError):
    """The request is too large, needs too much memory, or finds a quota or the disks full."""


class DatabaseExistsError(RequestError):
    """The name of a new database is in use."""


class AccessError(BeamError):
    """The token is missing or wrong, or lacks the right."""


class NotFoundError(BeamError):
    """The database or the path does not exist."""


class VersionError(BeamError):
    """The version or the place is no longer kept, does not exist yet, or was lost in a recovery."""


class ConflictError(BeamError):
    """Another transaction has changed what this one has read. Running it again may succeed."""


class TransactionClosedError(BeamError):
    """The transaction is not open any more."""


class TransactionLostError(TransactionClosedError):
    """The transaction has expired, or a failure has ended it. Running it again may succeed."""


class UnavailableError(BeamError):
    """No gateway has served the request in time."""


class TimeLimitError(UnavailableError):
    """The query or the update has reached its time limit."""


class TlsError(BeamError):
    """No secure connection was made, for example because the gateway's certificate is not trusted."""


class ServerError(BeamError):
    """Beam, or a server that a SERVICE or a LOAD names, has failed on this request."""


class ProtocolError(BeamError):
    """The response is not that of a gateway, for example a redirect or a login page."""


class IncompleteResultError(BeamError):
    """The result was cut off."""


class OutcomeUnknownError(BeamError):
    """The write may or may not be committed."""

    key: str | None = None
    """The same call with this `key` applies the write at most once. A commit, and a change of the list of databases, have none."""


class StartError(BeamError):
    """`serve` could not start a database."""


_BY_CODE: dict[str, type[BeamError]] = {
    "ahead": VersionError,
    "wrong_epoch": VersionError,
    "database_exists": DatabaseExistsError,
    "violation": ViolationError,
    "no_transaction": TransactionLostError,
    "deadline": TimeLimitError,
}

_BY_STATUS: dict[int, type[BeamError]] = {
    401: AccessError,
    403: AccessError,
    404: NotFoundError,
    409: ConflictError,
    410: VersionError,
    413: LimitError,
    429: UnavailableError,
    502: UnavailableError,
    503: UnavailableError,
    504: UnavailableError,
    507: LimitError,
}


def from_response(url: str, status: int, body: bytes) -> BeamError:
    """Returns the error that a response stands for. Its `code` is None unless a gateway has written the response."""
    problem = _problem(body)
    code = problem.get("code")
    foreign_text = re.sub(r"\s+", " ", body.decode(errors="replace")).strip()[:_FOREIGN_TEXT_MAX]
    message = problem.get("detail") or f"{url} answered with status {status}: {foreign_text}"

    error: BeamError
    if 300 <= status < 400:
        error = ProtocolError(f"{url} answered with a redirect, which is never followed: connect to the final URL")
    elif "line" in problem:
        error = ParseError(message)
        error.line = problem["line"]
        error.column = problem.get("column")
        error._reason = problem.get("reason")
    elif status == 502 and code is not None:
        error = ServerError(message)
    else:
        other = ServerError if status >= 500 else RequestError
        error = (_BY_CODE.get(code or "") or _BY_STATUS.get(status, other))(message)

    if isinstance(error, ViolationError):
        error.report = problem.get("report")
    error.status = status
    error.code = code
    return error


def _problem(body: bytes) -> dict[str, Any]:
    """The members of a gateway's problem document (RFC 9457), or nothing if the body is none."""
    try:
        document = json.loads(body)
    except ValueError:
        return {}
    is_problem = isinstance(document, dict) and all(isinstance(document.get(name), str) for name in ("code", "detail"))
    return document if is_problem else {}
