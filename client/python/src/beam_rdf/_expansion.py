"""Adds VALUES to a SPARQL text, because the protocol binds only one term to a variable."""

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from ._errors import ParseError
from ._outline import Operation, outline

_QUOTED_CHARACTERS = 80


@dataclass(frozen=True)
class Values:
    """Rows of terms in the syntax of N-Triples."""

    variables: Sequence[str]
    rows: Sequence[Sequence[str]]

    def text(self) -> str:
        names = " ".join(f"?{name}" for name in self.variables)
        rows = "".join([f"({' '.join(row)})" for row in self.rows])
        return f" VALUES ({names}) {{{rows}}} "


@dataclass(frozen=True)
class _Addition:
    """A text to insert at an offset of the original."""

    offset: int
    text: str
    copied_from: int | None = None


class Expansion:
    """A text in which each operation begins its WHERE with the VALUES of the variables that it has."""

    def __init__(self, original: str, tables: Sequence[Values] = ()) -> None:
        self._original = original
        self._additions = _additions(original, tables) if tables else []
        parts = []
        start = 0
        for addition in self._additions:
            parts += [original[start : addition.offset], addition.text]
            start = addition.offset
        self.text = "".join([*parts, original[start:]])

    @contextlib.contextmanager
    def locating_errors(self) -> Iterator[None]:
        """Gives a ParseError its place in the text that the caller has written."""
        try:
            yield
        except ParseError as error:
            if self._additions and error.line is not None and error.column is not None:
                lines_before = self.text.split("\n")[: error.line - 1]
                self._relocate(error, sum(len(line) + 1 for line in lines_before) + error.column - 1)
            raise

    def _relocate(self, error: ParseError, offset: int) -> None:
        reason = error._reason or str(error)
        for addition in self._additions:
            within = offset - addition.offset
            if within < 0:
                break
            if within >= len(addition.text):
                offset -= len(addition.text)
            elif addition.copied_from is not None:
                offset = addition.copied_from + within
                break
            else:
                term = addition.text[within : within + _QUOTED_CHARACTERS].split(")")[0]
                error.args = (f"the bound value {term} is refused: {reason}",)
                error.line = None
                error.column = None
                return
        _place(error, self._original, offset, reason)


def _place(error: ParseError, text: str, offset: int, reason: str) -> ParseError:
    error.line = text.count("\n", 0, offset) + 1
    error.column = offset - text.rfind("\n", 0, offset)
    error.args = (f"line {error.line}, column {error.column}: {reason}",)
    return error


def _additions(text: str, tables: Sequence[Values]) -> list[_Addition]:
    """The additions are in the order of their offsets."""
    found = outline(text)
    # A quote within a value could end a string that the text has left open.
    if found.unpaired is not None:
        raise _place(ParseError(), text, found.unpaired.start, f"this `{found.unpaired.text}` has no partner")

    additions = []
    for operation in found.operations:
        used = [table for table in tables if operation.variables.intersection(table.variables)]
        if used:
            _check_reach(operation, [name for table in used for name in table.variables])
            additions += _into(operation, text, "".join(table.text() for table in used))
    return additions


def _check_reach(operation: Operation, names: list[str]) -> None:
    """VALUES would not restrict such a variable, so a DELETE would match everything."""
    where = operation.where
    for name in names:
        if where is not None and name in where.hidden and name not in where.visible:
            raise ValueError(
                f"many values cannot reach ?{name}, because its sub-select does not return it: select it there"
            )


def _into(operation: Operation, text: str, values: str) -> list[_Addition]:
    where = operation.where
    if where is None:
        if operation.form != "DESCRIBE":
            raise ValueError("many values need a WHERE: write, for example, INSERT { ?s ?p ?o } WHERE {}")
        return [_Addition(operation.head_end, f" WHERE {{{values}}} ")]

    inside = where.opening + 1
    if where.is_sub_select:
        return [_Addition(inside, values + "{"), _Addition(where.closing, "}")]
    if not operation.is_short:
        return [_Addition(inside, values)]

    # DELETE WHERE and CONSTRUCT WHERE take only triples, so they get a copy of their pattern as a template.
    template = text[where.opening : where.closing + 1]
    return [_Addition(operation.head_end, template, copied_from=where.opening), _Addition(inside, values)]
