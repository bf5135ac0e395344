"""The text of a query or an update, with its parameters, as the body of a request."""

import math
import numbers
import sys
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Any
from urllib.parse import urlencode

from . import _bindings
from ._bindings import Bindings
from ._expansion import Expansion
from ._gateway import Body
from ._version import Version

Parameters = Mapping[str, str | bool | float | Version | Sequence[str]]
At = Version | str | int | datetime | timedelta

# The gateway's own error for a time limit says more than the client's, so it gets this long to arrive.
_GRACE_SECONDS = 2.0
# A transaction would obey these parameters, and `/sparql` would ignore them.
_OF_RDF4J = {
    "action": "leave it out",
    "baseURI": "write BASE",
    "distinct": "write DISTINCT",
    "insert-graph-uri": "write GRAPH or WITH",
    "limit": "write LIMIT",
    "offset": "write OFFSET",
    "queryLn": "leave it out",
    "remove-graph-uri": "write GRAPH or WITH",
}


@dataclass(frozen=True)
class Options:
    """The checked parameters of a query or an update, and its time limit in seconds."""

    fields: Mapping[str, list[str]]
    timeout: float | None

    @staticmethod
    def of(parameters: Parameters | None, timeout: float | None, default_timeout: float | None) -> Options:
        """The parameter `timeout` means the same as the argument."""
        fields = {name: texts for name, value in (parameters or {}).items() if (texts := _texts(name, value))}
        for name in fields:
            if name in _OF_RDF4J:
                raise ValueError(f"the parameter `{name}` belongs to the protocol of RDF4J: {_OF_RDF4J[name]}")

        for text in fields.pop("timeout", []):
            if timeout is not None:
                raise ValueError("`timeout` is given twice: give only the argument")
            try:
                timeout = float(text)
            except ValueError:
                raise ValueError(f"`timeout` is a positive number of seconds, not {text!r}") from None
        return Options(fields, checked_timeout(default_timeout if timeout is None else timeout))

    @property
    def silence_seconds(self) -> float:
        """How long a gateway may be silent on a request with this time limit."""
        return math.inf if self.timeout is None else self.timeout + _GRACE_SECONDS


def _texts(name: str, value: object) -> list[str]:
    if isinstance(value, Iterable) and not isinstance(value, (str, bytes, Version)):
        texts = [_text(name, each) for each in value]
    else:
        texts = [_text(name, value)]
    if not any(texts) and name.endswith("-graph-uri"):
        raise ValueError(f"the parameter `{name}` is empty, and would restrict nothing: name a graph, or leave it out")
    return texts


def _text(name: str, value: object) -> str:
    numpy: Any = sys.modules.get("numpy")
    if isinstance(value, bool) or (numpy is not None and isinstance(value, numpy.bool_)):
        return str(value).lower()
    if not isinstance(value, (str, numbers.Real, Decimal, Version)):
        raise TypeError(f"the parameter `{name}` is a str, a bool, a number or a list of them, not {value!r}")
    return str(value)


@dataclass(frozen=True)
class Statement:
    """A `query` or an `update` with its bindings. Single values travel beside the text, and many become VALUES in it."""

    operation: str
    expansion: Expansion
    terms: Mapping[str, str]
    unused: list[str]

    @staticmethod
    def of(operation: str, text: str, bindings: Bindings | None) -> Statement:
        if not isinstance(text, str):
            raise TypeError(f"the {operation} must be a str, not {type(text).__name__}")
        text = text.removeprefix("\ufeff")
        bound = _bindings.bind(text, bindings)
        return Statement(operation, Expansion(text, bound.tables), bound.terms, bound.unused)

    def form(self, options: Options) -> Body:
        """Encodes the statement as the body of a request."""
        if self.operation == "update" and "at" in options.fields:
            raise ValueError("an update changes the present, so it takes no `at`")
        if self.unused and options.fields.get("allow-unused-bindings") != ["true"]:
            raise ValueError(
                f"the {self.operation} has no ?{self.unused[0]}, so that binding would restrict nothing: "
                "correct the name, or add parameters={'allow-unused-bindings': True}"
            )

        fields = [(self.operation, self.expansion.text)]
        fields += [(name, value) for name, values in options.fields.items() for value in values]
        fields += [(f"${name}", term) for name, term in self.terms.items()]
        if self.operation == "query":
            fields.append(("notice", "true"))
        if options.timeout is not None:
            fields.append(("timeout", f"{options.timeout:f}"))
        return Body.of("application/x-www-form-urlencoded", urlencode(fields).encode())


def checked_timeout(seconds: float | None) -> float | None:
    if seconds is None:
        return None
    if isinstance(seconds, bool) or not isinstance(seconds, (numbers.Real, Decimal)):
        raise TypeError(f"`timeout` is a number of seconds, not {seconds!r}")
    if not 0 < float(seconds) < math.inf:
        raise ValueError(f"`timeout` is a positive number of seconds, not {seconds!r}")
    return float(seconds)


def position_fields(at: At | None, max_age: float | timedelta | None) -> dict[str, str]:
    """The parameters that say which version a query reads."""
    fields = {} if at is None else {"at": at_text(at)}
    if max_age is None:
        return fields

    seconds = max_age.total_seconds() if isinstance(max_age, timedelta) else max_age
    if isinstance(seconds, bool) or not isinstance(seconds, (int, float)) or not 0 <= seconds < math.inf:
        raise ValueError(f"`max_age` is a number of seconds or a timedelta, and not negative: not {max_age!r}")
    return {**fields, "max-age": repr(float(seconds))}


def at_text(at: At) -> str:
    """A version or a time, as the gateway reads it."""
    if isinstance(at, datetime):
        if at.utcoffset() is None:
            raise ValueError("a time needs a zone: use, for example, datetime.now(timezone.utc)")
        return at.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
    if isinstance(at, timedelta):
        return f"-{abs(at) // timedelta(milliseconds=1)}ms"
    return str(at)
