"""Reads the RDF Patch of the change feed."""

import re
from dataclasses import dataclass
from typing import Any, NamedTuple

from . import _terms, _version
from ._errors import ProtocolError
from ._terms import Term
from ._values import to_value
from ._version import Version

_HEADING = re.compile(r"# (transaction|snapshot|combined) (\S+)")


class Fact(NamedTuple):
    """A triple and its graph, which is None for the default graph. Literals are exactly as they are stored."""

    subject: Term
    predicate: Term
    object: Term
    graph: Term | None = None

    @property
    def value(self) -> Any:
        """The object as a row of a query would have it."""
        return to_value(self.object)


@dataclass(frozen=True)
class Change:
    """What one version has changed. To keep a copy, apply `deleted` first, and store `place` together with the facts.

    `kind` is "transaction", "snapshot" for all facts of a version, or "combined" for the difference over several versions.
    """

    version: Version
    place: str
    kind: str
    deleted: tuple[Fact, ...]
    inserted: tuple[Fact, ...]


class PatchReader:
    """Gathers rows until they are a whole change."""

    def __init__(self) -> None:
        self.is_within_change = False
        self._heading: re.Match[str] | None = None
        self._deleted: list[Fact] = []
        self._inserted: list[Fact] = []

    def add(self, row: str) -> Change | None:
        """Returns the change that this row completes. Its place is its version."""
        if row.startswith(("A ", "D ")):
            (self._inserted if row[0] == "A" else self._deleted).append(_fact(row))
        elif row.startswith("#"):
            self._heading = _HEADING.fullmatch(row) or self._heading
        elif row in ("TX .", "TA ."):
            self.is_within_change = row == "TX ."
            self._heading = None
            self._deleted = []
            self._inserted = []
        elif row == "TC ." and self._heading is not None:
            self.is_within_change = False
            kind, version = self._heading.groups()
            return Change(_version.parse(version), version, kind, tuple(self._deleted), tuple(self._inserted))
        elif row:
            raise _invalid(row)
        return None


def _fact(row: str) -> Fact:
    terms = []
    offset = len("A")
    while offset < len(row) - len(" ."):
        term, offset = _terms.parse_at(row, offset)
        terms.append(term)
    if len(terms) not in (3, 4):
        raise _invalid(row)
    return Fact(*terms)


def _invalid(row: str) -> ProtocolError:
    return ProtocolError(f"the change feed has a row that is not understood: {row[:80]!r}")
