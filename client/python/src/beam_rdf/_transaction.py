"""Transactions over several requests, by the routes of the RDF4J protocol."""

import contextlib
import dataclasses
import enum
import json
import os
import threading
from collections.abc import Hashable, Iterable, Iterator, Mapping
from typing import Any, Literal, Self, get_args
from urllib.parse import urljoin, urlsplit

from . import (
    _documents,
    _notice,
    _quads,
    _replacement,
    _result,
    _terms,
    _upload,
    _version,
)
from ._bindings import Bindings
from ._errors import (
    BeamError,
    OutcomeUnknownError,
    ProtocolError,
    TransactionClosedError,
    TransactionLostError,
)
from ._failover import Gateways, Kind, Request, settles_outcome
from ._gateway import Body, Response
from ._patch import Change
from ._quads import Batch, Iris, Layout, Predicates, Rows
from ._reading import BlankNodes, Contexts, Findings, Literals, OddTerms, Reading
from ._result import Result
from ._statement import Options, Parameters, Statement
from ._version import Version

_DESCRIPTION = "http://www.w3.org/ns/sparql-service-description#"
# In the facts of a step, the protocol takes these IRIs for the default graph, and for any term.
_NIL = "<http://rdf4j.org/schema/rdf4j#nil>"
_OLD_NIL = "<http://www.openrdf.org/schema/sesame#nil>"
_WILDCARD = "<http://www.openrdf.org/schema/sesame#wildcard>"

Isolation = Literal["serializable", "snapshot", "read-committed"]


@dataclasses.dataclass(frozen=True)
class Service:
    """What a text means at `/sparql`, as the service description says."""

    endpoint: str
    """The base of relative IRIs."""
    reads_union: bool

    @staticmethod
    def read(response: Response) -> Service:
        facts = list(_result.read(response))
        endpoint = next((fact.object for fact in facts if fact.predicate == _DESCRIPTION + "endpoint"), None)
        if endpoint is None:
            raise ProtocolError(f"the response of {response.url} describes no SPARQL endpoint: check the URL")
        return Service(str(endpoint), any(fact.object == _DESCRIPTION + "UnionDefaultGraph" for fact in facts))


class _State(enum.Enum):
    OPEN = "is open"
    FAILED = "was rolled back, because a step of it has failed"
    ROLLED_BACK = "was rolled back"
    IN_DOUBT = "may be committed: call `commit` again"
    COMMITTED = "is committed"


class Transaction:
    """A serializable transaction, from `Client.transaction`. Its queries see its own writes, and others see them after the commit.

    It ends after 60 s without a call. A write that fails rolls it back, and a query that fails does not. Calls of several threads
    take turns.
    """

    def __init__(
        self,
        gateways: Gateways,
        database: str,
        timeout: float | None,
        service: Service,
        isolation: Isolation | None = None,
    ) -> None:
        if isolation is not None and isolation not in get_args(Isolation):
            raise ValueError(f"isolation must be one of {get_args(Isolation)}, not {isolation!r}")
        self.version: Version | None = None
        """The version of its commit."""
        self._gateways = gateways
        self._timeout = timeout
        # A text means the same here as in `Client.query` and `Client.update`. The RDF4J protocol has other defaults.
        self._defaults = {
            "union-default-graph": [str(service.reads_union).lower()],
            "delete-from-all-graphs": ["false"],
            "baseURI": [service.endpoint],
        }
        self._store = urljoin(service.endpoint, "store")
        self._process = os.getpid()
        self._lock = threading.Lock()
        self._state = _State.OPEN
        self._is_lost = False

        path = f"/repositories/{database}/transactions"
        level = [] if isolation is None else [("isolation-level", isolation.upper().replace("-", "_"))]
        self._path = f"{path}/{gateways.call(Request(Kind.CONTROL, 'POST', path, level), _read_name)}"

    def query(
        self,
        text: str,
        bindings: Bindings | None = None,
        *,
        timeout: float | None = None,
        parameters: Parameters | None = None,
    ) -> Result:
        """As `Client.query`, on the data as this transaction has changed it."""
        statement = Statement.of("query", text, bindings)
        request = self._sparql(Kind.READ, statement, timeout, parameters)
        with self._turn(), statement.expansion.locating_errors():
            self._require_open()
            return self._gateways.call(dataclasses.replace(request, accept=_result.ACCEPT), _result.read)

    def update(
        self,
        text: str,
        bindings: Bindings | None = None,
        *,
        timeout: float | None = None,
        parameters: Parameters | None = None,
    ) -> None:
        """Adds the changes of an update. A notice of the gateway is logged as a warning."""
        with self._step():
            self._update(Statement.of("update", text, bindings), timeout, parameters)

    def _update(self, statement: Statement, timeout: float | None, parameters: Parameters | None) -> None:
        with statement.expansion.locating_errors():
            self._gateways.call(self._sparql(Kind.STEP, statement, timeout, parameters), _read_notice)

    def load(
        self,
        file: _upload.Source | _upload.Paths | None = None,
        graph: str | None = None,
        *,
        data: str | bytes | None = None,
        format: str | None = None,
        base: str | None = None,
        encoding: str | None = None,
        contexts: Contexts | None = None,
        rdf_star: bool = False,
        skip_invalid: bool = False,
        odd_terms: OddTerms = "refuse",
        blank_nodes: BlankNodes | None = None,
        literals: Literals = "written",
    ) -> Findings:
        """Adds RDF, with the arguments of `Client.load`. With `graph`, the format must be Turtle, N-Triples or RDF/XML."""
        # A `str` is sent as UTF-8, whatever its file had.
        encoding = None if isinstance(data, str) else encoding
        reading = Reading(base, encoding, rdf_star, skip_invalid, odd_terms, blank_nodes, literals)
        # The protocol would move the facts of other graphs into `graph`, where `Client.load` refuses them.
        content = _upload.Content.ANY if graph is None else _upload.Content.TRIPLES
        with self._step(), _upload.opened(file, data, format, contexts, content) as upload:
            target = [("baseURI", self._store if graph is None else _terms.checked_iri(graph))]
            if graph is not None:
                target.append(("context", f"<{graph}>"))
            target += upload.parameters("jsonld-context") + reading.parameters()
            report = self._gateways.call(self._action(Kind.STEP, "ADD", upload.body, target), Response.read)
        return Findings.of(json.loads(report or "{}"))

    def insert(
        self,
        rows: Rows,
        subject: Hashable | None = None,
        predicates: Predicates | None = None,
        *,
        graph: str | None = None,
        rdf_type: str | None = None,
        iris: Iris = (),
        languages: Mapping[Any, str] | None = None,
        datatypes: Mapping[Any, str] | None = None,
        replace: bool = False,
    ) -> int:
        """Adds rows, with the arguments of `Client.insert`, and returns the number of their facts."""
        with self._step(), _documents.document() as document:
            batches = _quads.batches(rows, Layout(subject, predicates, graph, rdf_type, iris, languages, datatypes))
            replacement = _replacement.Replacement()
            facts = document.add(_for_step(replacement.noting(batches) if replace else batches))
            for update in replacement.deletions():
                self._update(Statement.of("update", update.text, update.bindings), None, _replacement.PARAMETERS)
            self._edit("ADD", document.body())
        return facts

    def patch(
        self,
        source: Change | None = None,
        graph: str | None = None,
        *,
        deleted: Rows | None = None,
        inserted: Rows | None = None,
    ) -> None:
        """Deletes and then inserts facts, with the arguments of `Client.patch`. The protocol takes no text of a patch here."""
        with self._step(), _documents.document() as deletes, _documents.document() as inserts:
            has_facts = deleted is not None or inserted is not None
            if isinstance(source, Change) and not has_facts:
                deleted = source.deleted
                inserted = source.inserted
            elif source is not None or not has_facts:
                raise TypeError(
                    "a transaction takes a Change, or `deleted` and `inserted`: apply a file with the client"
                )
            deletes.add(_for_step(_quads.deleted_facts(deleted, graph)))
            inserts.add(_for_step(_quads.facts(inserted, graph)))
            self._edit("DELETE", deletes.body())
            self._edit("ADD", inserts.body())

    def _edit(self, action: str, facts: Body) -> None:
        if facts.length:
            self._gateways.call(self._action(Kind.STEP, action, facts, [("preserveNodeId", "true")]), Response.read)

    def keep_alive(self) -> None:
        """Keeps the transaction open for another 60 s."""
        with self._turn():
            self._require_open()
            self._gateways.call(self._action(Kind.CONTROL, "PING"), Response.read)

    def commit(self) -> Version:
        """Commits all changes at once, and returns the version.

        Raises ConflictError if another transaction has changed what this one has read. After OutcomeUnknownError, call it again.
        """
        with self._turn():
            if self.version is not None:
                return self.version
            was_in_doubt = self._state is _State.IN_DOUBT
            if not was_in_doubt:
                self._require_open()

            self._state = _State.IN_DOUBT
            try:
                self.version = self._gateways.call(self._action(Kind.COMMIT, "COMMIT"), _read_version)
            except OutcomeUnknownError:
                raise
            except BeamError as error:
                if was_in_doubt and not settles_outcome(Kind.COMMIT, error):
                    raise OutcomeUnknownError(f"the transaction {_State.IN_DOUBT.value}. {error}") from error
                self._state = _State.ROLLED_BACK
                raise
            self._state = _State.COMMITTED
            return self.version

    def rollback(self) -> None:
        """Discards all changes. That needs no gateway: a transaction that cannot be reached ends by itself."""
        with self._turn():
            if self._state in (_State.COMMITTED, _State.IN_DOUBT):
                raise TransactionClosedError(f"the transaction {self._state.value}")
            self._discard()
            self._state = _State.ROLLED_BACK

    def __enter__(self) -> Self:
        return self

    def __exit__(self, exception_type: type[BaseException] | None, *_details: object) -> None:
        if os.getpid() != self._process or self._state in (_State.COMMITTED, _State.ROLLED_BACK):
            return
        if exception_type is None:
            self.commit()
        elif self._state is not _State.IN_DOUBT:
            self.rollback()

    def __repr__(self) -> str:
        return f"<Transaction that {self._state.value}>"

    def _turn(self) -> threading.Lock:
        if os.getpid() != self._process:
            raise TransactionClosedError("the transaction belongs to the parent process: begin one in this process")
        return self._lock

    @contextlib.contextmanager
    def _step(self) -> Iterator[None]:
        """After any failure of a write, also Ctrl-C, the others must not be committed without it."""
        with self._turn():
            self._require_open()
            try:
                yield
            except BaseException as error:
                self._is_lost = isinstance(error, TransactionLostError)
                self._discard()
                raise

    def _require_open(self) -> None:
        if self._state is not _State.OPEN:
            error = TransactionLostError if self._is_lost and self._state is _State.FAILED else TransactionClosedError
            raise error(f"the transaction {self._state.value}")

    def _discard(self) -> None:
        if self._state is not _State.OPEN:
            return
        self._state = _State.FAILED
        with contextlib.suppress(BeamError):
            self._gateways.call(Request(Kind.CONTROL, "DELETE", self._path), Response.read, retry_for=0)

    def _sparql(
        self, kind: Kind, statement: Statement, timeout: float | None, parameters: Parameters | None
    ) -> Request:
        options = Options.of(parameters, timeout, self._timeout)
        fields = {**self._defaults, **options.fields}
        if "at" in fields:
            raise ValueError("a transaction reads its own version, so it takes no `at`: query the past with the client")
        # The protocol takes `infer=true` for "as the database is set". At `/sparql`, `infer` overrules `reasoning`.
        if "infer" in fields:
            fields["reasoning"] = fields.pop("infer")

        request = self._action(kind, statement.operation.upper(), statement.form(Options(fields, options.timeout)))
        return dataclasses.replace(request, silence_seconds=options.silence_seconds)

    def _action(
        self, kind: Kind, action: str, body: Body | None = None, parameters: list[tuple[str, str]] | None = None
    ) -> Request:
        return Request(kind, "PUT", self._path, parameters=[("action", action), *(parameters or [])], body=body)


def _for_step(batches: Iterable[Batch]) -> Iterator[Batch]:
    """Names the default graph, because a fact without a graph would be deleted from all graphs."""
    for batch in batches:
        quads = list(batch.quads)
        if any(_WILDCARD in quad or quad[3] in (_NIL, _OLD_NIL) for quad in quads):
            raise ValueError(
                "a transaction gives another meaning to sesame:wildcard, and to the graphs rdf4j:nil and sesame:nil: "
                "write such a fact with the client"
            )
        yield Batch([[(s, p, o, g or _NIL) for s, p, o, g in quads]])


def _read_name(response: Response) -> str:
    """The last part of the transaction's URL. Its host is ignored, because any gateway serves it and the token must go to no other."""
    response.read()
    _, separator, name = urlsplit(response.headers.get("Location", "")).path.rpartition("/transactions/")
    if not separator or not name.isascii() or not name.isprintable() or " " in name:
        raise ProtocolError(f"the response of {response.url} names no transaction: check the URL")
    return name


def _read_notice(response: Response) -> None:
    response.read()
    _notice.warn(response)


def _read_version(response: Response) -> Version:
    response.read()
    return _version.parse(response.headers["Beam-Version"])
