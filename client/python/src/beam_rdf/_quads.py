"""Turns rows into facts, whose terms have the syntax of N-Triples."""

import itertools
import re
from collections.abc import Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

from . import _table, _terms
from ._cells import Cells, Declared, has_texts_like_iris
from ._table import Column, Table
from ._terms import RDF

Rows = Any
"""A data frame, a table of Arrow, a `Result`, or an iterable of dicts or tuples."""
Predicates = str | Mapping[Any, str]
Iris = Mapping[Any, str] | Collection[Any]

Quad = tuple[str, str, str | None, str]
"""A subject, a predicate, an object that may be missing, and a graph that is empty for the default graph."""

# The text of so many rows takes a few megabytes, however large the frame is.
_ROWS_AT_ONCE = 10_000
_FACT_COLUMNS: list[tuple[Hashable, ...]] = [
    ("subject", "predicate", "object", "graph"),
    ("s", "p", "o", "g"),
    (0, 1, 2, 3),
]
_NOT_IN_NAME = re.compile(r"[^-.~\w]")
_BEGINNINGS = {"subject": ("<", "_"), "predicate": ("<",), "graph": ("<", "_")}


@dataclass(frozen=True)
class Layout:
    """The arguments of `insert` that say which facts a row stands for."""

    subject: Hashable | None = None
    predicates: Predicates | None = None
    graph: str | None = None
    rdf_type: str | None = None
    iris: Iris = ()
    languages: Mapping[Any, str] | None = None
    datatypes: Mapping[Any, str] | None = None


@dataclass(frozen=True)
class Batch:
    """The facts of some rows, which can be read once."""

    columns: Sequence[Iterable[Quad | None]]
    """Each column has a fact for each row, or None if the row lacks that column."""
    classes: Sequence[Quad] = ()
    """The facts of `rdf_type`, which replace no others."""

    @property
    def quads(self) -> Iterator[Quad]:
        """Yields the facts row by row. Column by column, Beam would take 1.5 times as long to store them."""
        columns = [self.classes, *self.columns] if self.classes else self.columns
        return filter(None, itertools.chain.from_iterable(zip(*columns)))


def batches(rows: Rows, layout: Layout) -> Iterator[Batch]:
    """Yields the facts of the rows. Raises TypeError or ValueError at the first cell that cannot be a term."""
    graph = "" if layout.graph is None else _iri("`graph`", layout.graph)
    table = _table.table(rows)
    if not any(column.length for column in table.values()):
        return iter(())
    declared = _declarations(table, layout)
    if layout.subject is None:
        return _of_facts(table, layout, declared, graph)
    return _of_records(table, layout, declared, graph)


def facts(rows: Rows | None, graph: str | None) -> Iterator[Batch]:
    """Yields the batches of rows that are triples or quads."""
    return batches(() if rows is None else rows, Layout(graph=graph))


def deleted_facts(rows: Rows | None, graph: str | None) -> Iterator[Batch]:
    """As `facts`. A missing object would delete nothing, although it looks like a pattern."""
    for batch in facts(rows, graph):
        quads = list(batch.quads)
        if lacking := next((quad for quad in quads if quad[2] is None), None):
            raise ValueError(f"the deleted fact {lacking[0]} {lacking[1]} has no object: give it, or use DELETE WHERE")
        yield Batch([quads])


def _iri(what: str, text: object) -> str:
    if not isinstance(text, str):
        raise TypeError(f"{what} is an IRI as a str, not {text!r}")
    try:
        return f"<{_terms.checked_iri(text)}>"
    except ValueError as error:
        raise ValueError(f"{what}: {error}") from None


def _column(table: Table, argument: str, name: Hashable) -> Column:
    if name not in table:
        raise ValueError(f"`{argument}` names the column {name!r}, but the columns are {list(table)}")
    return table[name]


def _declarations(table: Table, layout: Layout) -> dict[Hashable, Declared]:
    if isinstance(layout.iris, str):
        raise TypeError(f"`iris` is a list of columns, or a dict with their prefixes: write [{layout.iris!r}]")
    prefixes = layout.iris if isinstance(layout.iris, Mapping) else dict.fromkeys(layout.iris, "")
    arguments = {"iris": prefixes, "languages": layout.languages or {}, "datatypes": layout.datatypes or {}}

    declared: dict[Hashable, Declared] = {}
    for argument, texts in arguments.items():
        if not isinstance(texts, Mapping) or not all(isinstance(text, str) for text in texts.values()):
            raise TypeError(f"`{argument}` is a dict with a str for each of its columns, not {texts!r}")
        for name, text in texts.items():
            _column(table, argument, name)
            if name in declared:
                raise ValueError(f"the column {name!r} may be in only one of `iris`, `languages` and `datatypes`")
            declared[name] = _declared(argument, name, text)
    return declared


def _declared(argument: str, name: Hashable, text: str) -> Declared:
    if argument == "languages":
        return Declared(language=text)
    if text or argument == "datatypes":
        _iri(f"`{argument}` of {name!r}", text)
    return Declared(prefix=text) if argument == "iris" else Declared(datatype=text)


def _of_records(table: Table, layout: Layout, declared: Mapping[Hashable, Declared], graph: str) -> Iterator[Batch]:
    """Each row describes one subject, and each other column is a predicate."""
    subject = _resources(_column(table, "subject", layout.subject), declared)
    objects = [(predicate, _objects(table[name], declared)) for name, predicate in _predicates(table, layout).items()]
    rdf_type = None if layout.rdf_type is None else _iri("`rdf_type`", layout.rdf_type)
    if not objects and rdf_type is None:
        raise ValueError(
            "the rows have no column beside the subject, so they make no fact: add one, or give `rdf_type`"
        )

    graphs = itertools.repeat(graph)
    for rows in _slices(subject.column.length):
        subjects = _required(subject, rows, "subject")
        columns = [
            _given(zip(subjects, itertools.repeat(predicate), cells.write(rows), graphs), cells.column, rows)
            for predicate, cells in objects
        ]
        classes = [] if rdf_type is None else [(each, f"<{RDF}type>", rdf_type, graph) for each in subjects]
        yield Batch(columns, classes)


def _predicates(table: Table, layout: Layout) -> dict[Hashable, str]:
    given = layout.predicates
    if isinstance(given, Mapping):
        return {
            _column(table, "predicates", name).name: _iri(f"the predicate of {name!r}", given[name]) for name in given
        }

    names = [name for name in table if name != layout.subject]
    if given is None:
        return {name: _iri("without `predicates`, the name of a column is its predicate", name) for name in names}
    namespace = _iri("`predicates`", given)[:-1]
    return {name: namespace + _NOT_IN_NAME.sub(lambda sign: quote(sign[0], safe=""), str(name)) + ">" for name in names}


def _of_facts(table: Table, layout: Layout, declared: Mapping[Hashable, Declared], graph: str) -> Iterator[Batch]:
    """Each row is one fact."""
    names = next((names for names in _FACT_COLUMNS if set(table) in ({*names}, {*names[:3]})), None)
    if names is None or layout.predicates is not None or layout.rdf_type is not None:
        raise ValueError(
            f"name one of the columns {list(table)} as `subject`. Without it, each row is a fact: "
            "subject, predicate, object, and perhaps graph"
        )
    subject = _resources(table[names[0]], declared)
    predicate = _resources(table[names[1]], declared)
    objects = _objects(table[names[2]], declared)
    named_graph = _resources(table[names[3]], declared) if names[3] in table else None
    if objects.column.omitted:
        raise ValueError(f"row {min(objects.column.omitted)} has no object: a fact has three or four terms")

    for rows in _slices(subject.column.length):
        graphs = itertools.repeat(graph) if named_graph is None else _graphs(named_graph, rows, graph)
        subjects = _required(subject, rows, "subject")
        yield Batch([zip(subjects, _required(predicate, rows, "predicate"), objects.write(rows), graphs)])


def _resources(column: Column, declared: Mapping[Hashable, Declared]) -> Cells:
    """No literal can stand in this column, so a plain `str` is an IRI."""
    is_known = column.metadata.get("rdf") in ("resource", "term")
    return Cells(column, declared.get(column.name, None if is_known else Declared(prefix="")))


def _objects(column: Column, declared: Mapping[Hashable, Declared]) -> Cells:
    """Refuses IRIs that have lost their class, as in a file of CSV or in a join of Arrow."""
    cells = Cells(column, declared.get(column.name))
    if column.name not in declared and has_texts_like_iris(cells):
        raise ValueError(
            f"the column {column.name!r} has texts that look like IRIs: give iris=[{column.name!r}], "
            f"or datatypes={{{column.name!r}: XSD + 'string'}} if it is text"
        )
    return cells


def _slices(length: int) -> Iterator[slice]:
    return (slice(start, start + _ROWS_AT_ONCE) for start in range(0, length, _ROWS_AT_ONCE))


def _required(cells: Cells, rows: slice, role: str) -> list[str]:
    terms = cells.write(rows)
    # An IRI may stand anywhere, and most columns have nothing else.
    iris = [term for term in terms if term is not None and term[0] == "<" and term[1] != "<"]
    if len(iris) == len(terms):
        return iris
    return [_checked(cells, row, term, role) for row, term in enumerate(terms, rows.start)]


def _checked(cells: Cells, row: int, term: str | None, role: str) -> str:
    if term is None:
        raise ValueError(f"{cells.place(row)}: the {role} is missing: fill it in, or drop the row")
    if not term.startswith(_BEGINNINGS[role]) or term.startswith("<<"):
        raise ValueError(f"{cells.place(row)}: {term} cannot be a {role}: give an IRI")
    return term


def _graphs(cells: Cells, rows: slice, graph: str) -> list[str]:
    graphs = []
    for row, term in enumerate(cells.write(rows), rows.start):
        if graph and term not in (None, graph):
            raise ValueError(f"{cells.place(row)}: the fact is in {term}, not in {graph}: leave `graph` out")
        graphs.append(graph if term is None else _checked(cells, row, term, "graph"))
    return graphs


def _given(quads: Iterable[Quad], column: Column, rows: slice) -> Iterable[Quad | None]:
    """A dict without a key says nothing about that predicate, whereas None says that it has no value."""
    if not column.omitted:
        return quads
    return [None if row in column.omitted else quad for row, quad in enumerate(quads, rows.start)]
