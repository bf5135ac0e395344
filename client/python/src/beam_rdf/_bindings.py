"""Checks the bindings of a query or an update against its text."""

import re
from collections.abc import Iterable, Mapping
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from . import _table, _terms
from ._cells import Cells, has_texts_like_iris
from ._expansion import Values
from ._outline import outline
from ._result import Result
from ._table import Column
from ._terms import Text
from ._tokens import VARIABLE_NAME
from ._values import is_missing, to_term

if TYPE_CHECKING:
    import pandas  # type: ignore[import-not-found, import-untyped, unused-ignore]
    import pyarrow  # type: ignore[import-not-found, import-untyped, unused-ignore]

type Bindings = Mapping[Any, object] | Result | pandas.DataFrame | pyarrow.Table

_VARIABLE = re.compile(rf"[?$]?({VARIABLE_NAME})")


@dataclass
class Bound:
    """The terms of a request, in the syntax of N-Triples."""

    terms: dict[str, str] = field(default_factory=dict)
    """The variables that have one value."""
    tables: list[Values] = field(default_factory=list)
    """The variables that have many."""
    unused: list[str] = field(default_factory=list)
    """The names that the text lacks."""

    @property
    def names(self) -> list[str]:
        return [*self.terms, *(name for table in self.tables for name in table.variables)]


def bind(text: str, bindings: Bindings | None) -> Bound:
    """Raises TypeError or ValueError for a binding with which the text would silently do something else."""
    bound = Bound()
    if _table.has_columns(bindings):
        bound.tables.append(_values(text, _table.table(bindings)))
    elif isinstance(bindings, Mapping):
        for key, value in bindings.items():
            _add(bound, text, key, value)
    elif bindings is not None:
        raise TypeError(
            f"`bindings` is a dict or a data frame, not a {type(bindings).__name__}: bind rows as {{('a', 'b'): rows}}"
        )

    names = bound.names
    if len(set(names)) < len(names):
        raise _bound_twice(max(names, key=names.count))
    if names:
        variables = outline(text).variables
        bound.unused = [name for name in names if name not in variables]
    return bound


def _add(bound: Bound, text: str, key: object, value: Any) -> None:
    is_ordered = not isinstance(value, AbstractSet)
    if isinstance(key, tuple):
        columns = _named([_name(each) for each in key], value)
        bound.tables.append(_values(text, columns, is_ordered))
        return
    name = _name(key)
    if _table.has_columns(value):
        bound.tables.append(_values(text, _named([name], value)))
    elif isinstance(value, Iterable) and not isinstance(value, (str, bytes, bytearray, Mapping)):
        bound.tables.append(_values(text, {name: _table.column(name, value)}, is_ordered))
    elif name in bound.terms:
        raise _bound_twice(name)
    else:
        bound.terms[name] = _term(text, name, value)


def _bound_twice(name: str) -> ValueError:
    return ValueError(f"?{name} is bound twice: give it only one binding")


def _name(key: object) -> str:
    variable = _VARIABLE.fullmatch(key) if isinstance(key, str) else None
    if variable is None:
        raise ValueError(f"{key!r} is not the name of a variable")
    return str(variable[1])


def _term(text: str, name: str, value: object) -> str:
    if is_missing(value):
        kind = ValueError if str(value) == "NaT" else TypeError
        advice = "An unbound variable matches everything: leave it out if you mean that"
        if str(value) == "nan":
            advice += ". For the number, bind Literal('NaN', XSD + 'double')"
        raise kind(f"?{name} is bound to {value}, which is a missing value. {advice}")
    term = _terms.write(to_term(value))
    _check_role(text, name, value, term)
    return term


def _check_role(text: str, name: str, value: object, term: str) -> None:
    if _is_text(value) and term.startswith('"') and (role := outline(text).roles.get(name)):
        raise TypeError(
            f"?{name} is a {role}, but it is bound to the str {value!r}, which is a literal: bind IRI({str(value)!r}). "
            "pandas keeps an IRI only in a column with dtype=object"
        )


def _is_text(value: object) -> bool:
    """rdflib's literals are instances of `str`, too, but say what they are."""
    return isinstance(value, str) and (isinstance(value, Text) or not hasattr(value, "datatype"))


def _named(names: list[str], rows: object) -> Mapping[Any, Column]:
    """The columns that have these names, or else all columns in their order."""
    columns = _table.table(rows)
    if len(set(names)) < len(names):
        raise _bound_twice(max(names, key=names.count))
    if not columns and not _table.has_columns(rows):
        return {name: _table.column(name, []) for name in names}
    if all(name in columns for name in names):
        return {name: columns[name] for name in names}
    if len(columns) != len(names) or any(name in columns for name in names):
        raise ValueError(f"the rows for {tuple(names)} have the columns {tuple(columns)}: give one for each variable")
    return dict(zip(names, columns.values()))


def _values(text: str, columns: Mapping[Any, Column], is_ordered: bool = True) -> Values:
    """A set has another order in each process. It is sorted, so that a call with the same `key` sends the same text."""
    if not columns:
        raise ValueError(
            "the bindings have no columns, so they would match everything: give a column for each variable"
        )
    names = [_name(key) for key in columns]
    rows = list(zip(*(_terms_of(text, name, column) for name, column in zip(names, columns.values()))))
    return Values(names, rows if is_ordered else sorted(rows))


def _terms_of(text: str, name: str, column: Column) -> list[str]:
    cells = Cells(column)
    all_rows = slice(0, column.length)
    has_role = name in outline(text).roles
    terms = []
    for row, term in enumerate(cells.write(all_rows)):
        if term is None:
            raise TypeError(
                f"?{name} has a missing value in row {row}, which would match everything: drop that row, as `dropna` does"
            )
        if has_role and term[0] == '"':
            _check_role(text, name, column.read(slice(row, row + 1))[0], term)
        if _terms.blank_nodes(term):
            raise ValueError(f"?{name} has {term} in row {row}, but VALUES takes no blank node: bind it by itself")
        terms.append(term)
    if has_texts_like_iris(cells):
        raise TypeError(
            f"?{name} is bound to texts that look like IRIs, as pandas leaves them after `groupby`: "
            "bind [IRI(each) for each in column], or Literal(each) if they are texts"
        )
    return terms
