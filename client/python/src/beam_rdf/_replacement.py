"""The updates that replace the old values of some subjects and predicates.

SPARQL cannot name a stored blank node, so each one is a bound variable.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from . import _terms
from ._errors import LimitError
from ._quads import Batch
from ._terms import BlankNode

# The update changes stated facts. Under the union of graphs, Beam refuses it if a named graph keeps an old value.
PARAMETERS = {"infer": False}

# Beam's limits for one request.
_TEXT_BYTES_MAX = 17 << 20
_BINDINGS_MAX = 1000
# The text of so many subjects stays below that limit with IRIs of up to 1 kB.
_SUBJECTS_AT_ONCE = 10_000


@dataclass
class Update:
    """An update, and the bindings of its blank nodes."""

    operations: list[str] = field(default_factory=list)
    bindings: dict[str, BlankNode] = field(default_factory=dict)
    _names: dict[str, str] = field(default_factory=dict)

    @property
    def text(self) -> str:
        return ";\n".join(self.operations)

    def delete(self, graph: str, predicates: list[str], subjects: list[str]) -> None:
        """Adds operations that delete all values of these subjects and predicates."""
        values = f"VALUES ?p {{{' '.join(predicates)}}}"
        iris = [subject for subject in subjects if subject[0] == "<"]
        if iris:
            pattern = self._in_graph(graph, "?s ?p ?o")
            self.operations.append(f"DELETE {{{pattern}}} WHERE {{VALUES ?s {{{' '.join(iris)}}} {values} {pattern}}}")
        for subject in subjects:
            if subject[0] == "_":
                pattern = self._in_graph(graph, f"{self._term(subject)} ?p ?o")
                self.operations.append(f"DELETE {{{pattern}}} WHERE {{{values} {pattern}}}")

    def insert(self, graph: str, triples: list[tuple[str, str, str]]) -> None:
        """Adds an operation that inserts facts."""
        lines = "".join([f"{self._term(s)} {p} {self._term(o)} .\n" for s, p, o in triples])
        data = self._in_graph(graph, lines)
        self.operations.append(f"INSERT {{{data}}} WHERE {{}}" if self.bindings else f"INSERT DATA {{{data}}}")

    def _in_graph(self, graph: str, triples: str) -> str:
        return f"GRAPH {self._term(graph)} {{{triples}}}" if graph else triples

    def _term(self, term: str) -> str:
        for node in reversed(_terms.blank_nodes(term)):
            name = self._names.setdefault(node[0], f"b{len(self._names)}")
            self.bindings[name] = BlankNode(node[0])
            term = f"{term[: node.start()]}?{name}{term[node.end() :]}"
        return term


class Replacement:
    """The subjects and predicates of the batches that have passed through `noting`."""

    def __init__(self) -> None:
        # The inner dicts are sets that keep their order, so that a repeated call sends the same text.
        self._subjects: defaultdict[tuple[str, str], dict[str, None]] = defaultdict(dict)

    def noting(self, batches: Iterable[Batch]) -> Iterator[Batch]:
        """Yields the same batches."""
        for batch in batches:
            columns = [list(column) for column in batch.columns]
            for column in columns:
                for subject, predicate, _, graph in filter(None, column):
                    self._subjects[graph, predicate][subject] = None
            yield Batch(columns, batch.classes)

    def deletions(self) -> Iterator[Update]:
        """Yields updates within Beam's limits, which together delete the old values."""
        for graph, predicates, subjects in self._groups():
            has_blank_nodes = any(subject[0] == "_" for subject in subjects)
            # The graph may need a binding, too.
            step = _BINDINGS_MAX - 1 if has_blank_nodes else _SUBJECTS_AT_ONCE
            for start in range(0, len(subjects), step):
                update = Update()
                update.delete(graph, predicates, subjects[start : start + step])
                yield update

    def _groups(self) -> list[tuple[str, list[str], list[str]]]:
        """The columns of a frame have the same subjects, which are then written only once."""
        predicates = defaultdict(list)
        for (graph, predicate), subjects in self._subjects.items():
            predicates[graph, tuple(subjects)].append(predicate)
        return [(graph, shared, list(subjects)) for (graph, subjects), shared in predicates.items()]

    def as_one_update(self, batches: Iterable[Batch]) -> tuple[Update, int]:
        """Returns an update that deletes the old values and inserts the batches, and the number of their facts."""
        triples = defaultdict(list)
        for batch in self.noting(batches):
            for subject, predicate, value, graph in batch.quads:
                if value is not None:
                    triples[graph].append((subject, predicate, value))

        update = Update()
        for group in self._groups():
            update.delete(*group)
        for graph, facts in triples.items():
            update.insert(graph, facts)
        if len(update.text.encode()) > _TEXT_BYTES_MAX or len(update.bindings) > _BINDINGS_MAX:
            raise LimitError(
                f"`replace` takes {_TEXT_BYTES_MAX >> 20} MiB of facts and {_BINDINGS_MAX:,} blank nodes in one call, "
                "and nothing is written: insert the rows in parts, or in a transaction"
            )
        return update, sum(map(len, triples.values()))
