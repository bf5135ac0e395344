"""The calls of a client."""

import inspect
import json
import numbers
import re
import uuid
from collections.abc import Callable, Generator, Hashable, Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any, Self

from . import (
    _databases,
    _documents,
    _notice,
    _quads,
    _replacement,
    _result,
    _statement,
    _terms,
    _upload,
    _version,
)
from ._bindings import Bindings
from ._changes import Feed
from ._errors import (
    ConflictError,
    DatabaseExistsError,
    IncompleteResultError,
    NotFoundError,
    ProtocolError,
    TransactionLostError,
)
from ._failover import Gateways, Kind, Request, rounds
from ._gateway import Body, Response
from ._patch import Change
from ._quads import Iris, Layout, Predicates, Rows
from ._reading import BlankNodes, Contexts, Findings, Literals, OddTerms, Reading
from ._result import Result, Row
from ._statement import At, Options, Parameters, Statement
from ._transaction import Isolation, Service, Transaction
from ._version import Version

_WITH_COUNTS = {"Prefer": "return=representation"}
# A query may itself be the reason why its result is cut off, so `transact` gives up at this many.
_CUT_RESULTS_MAX = 3


@dataclass(frozen=True)
class Updated:
    """A committed update. The counts are None if an earlier attempt has committed it, and upper limits unless `exact`."""

    version: Version
    inserted: int | None
    deleted: int | None
    exact: bool
    notice: str | None = None
    """A hint of the gateway, such as why a DELETE has deleted nothing. It is also logged as a warning."""


@dataclass(frozen=True)
class Loaded:
    """A committed load. `ignored_keys` are the keys of JSON-LD that no context defines."""

    version: Version
    facts: int
    ignored_keys: tuple[str, ...]
    findings: Findings = field(default=Findings(), compare=False)


@dataclass(frozen=True)
class Inserted:
    """Committed rows. `facts` counts all that the rows stand for, also those that the database had already."""

    version: Version
    facts: int


@dataclass(frozen=True)
class Patched:
    """A committed patch, with the numbers of its `A` and `D` rows."""

    version: Version
    inserts: int
    deletes: int
    findings: Findings = field(default=Findings(), compare=False)


class Client:
    """A client of one database, from `connect` or `serve`. Threads may share it, and it works on after `fork`.

    Every call goes to another gateway if one fails. Queries see every acknowledged write, unless the client is a session.
    """

    def __init__(self, gateways: Gateways, database: str, timeout: float | None) -> None:
        self.database = database
        self._gateways = gateways
        self._timeout = timeout
        self._root = "" if database == "default" else f"/db/{database}"

    def query(
        self,
        text: str,
        bindings: Bindings | None = None,
        at: At | None = None,
        *,
        max_age: float | timedelta | None = None,
        timeout: float | None = None,
        parameters: Parameters | None = None,
    ) -> Result:
        """Runs a query, and returns once all of its result has arrived.

        `bindings` gives a value or a list of values to each of some variables, or is a data frame with a column for each.
        `at` is a version, a time, a `timedelta` for that long ago, "latest" or "recent".
        With `max_age`, in seconds or as a `timedelta`, it reads a recent version that has every write older than that.
        `parameters` are further ones of HTTP, such as `{"infer": True}`.

        Raises IncompleteResultError if the result is cut off.
        """
        position = _statement.position_fields(at, max_age)
        return self._query(Statement.of("query", text, bindings), position, timeout, parameters, _result.read)

    def stream(
        self,
        text: str,
        bindings: Bindings | None = None,
        at: At | None = None,
        *,
        max_age: float | timedelta | None = None,
        timeout: float | None = None,
        parameters: Parameters | None = None,
    ) -> Generator[Row]:
        """Yields the rows of a query as they arrive, for results that do not fit into memory.

        If the result is cut off, the loop raises IncompleteResultError after the rows that have arrived.
        """
        statement = Statement.of("query", text, bindings)
        position = _statement.position_fields(at, max_age)
        return _result.stream(self._query(statement, position, timeout, parameters, lambda response: response))

    def _query[T](
        self,
        statement: Statement,
        position: dict[str, str],
        timeout: float | None,
        parameters: Parameters | None,
        read: Callable[[Response], T],
    ) -> T:
        options = Options.of({**(parameters or {}), **position}, timeout, self._timeout)
        request = Request(
            Kind.READ,
            "POST",
            f"{self._root}/sparql",
            body=statement.form(options),
            accept=_result.ACCEPT,
            silence_seconds=options.silence_seconds,
            reads_recent=options.fields.get("at") == ["recent"],
        )

        def read_with_notice(response: Response) -> T:
            _notice.warn_of_query(response)
            return read(response)

        with statement.expansion.locating_errors():
            return self._gateways.call(request, read_with_notice)

    def update(
        self,
        text: str,
        bindings: Bindings | None = None,
        *,
        key: str | int | uuid.UUID | None = None,
        timeout: float | None = None,
        parameters: Parameters | None = None,
    ) -> Updated:
        """Runs an update as one transaction, and applies it once however often it has to be sent.

        `key` is the idempotency key, by default a new one. Raises OutcomeUnknownError if no gateway can tell whether it is committed.
        """
        statement = Statement.of("update", text, bindings)
        options = Options.of(parameters, timeout, self._timeout)
        request = Request(
            Kind.WRITE,
            "POST",
            f"{self._root}/sparql",
            headers=_WITH_COUNTS,
            body=statement.form(options),
            key=_key(key),
            silence_seconds=options.silence_seconds,
        )
        with statement.expansion.locating_errors():
            return self._gateways.call(request, _read_updated)

    def load(
        self,
        file: _upload.Source | _upload.Paths | None = None,
        graph: str | None = None,
        *,
        data: str | bytes | None = None,
        format: str | None = None,
        replace: bool = False,
        allow_empty: bool = False,
        key: str | int | uuid.UUID | None = None,
        base: str | None = None,
        encoding: str | None = None,
        contexts: Contexts | None = None,
        rdf_star: bool = False,
        skip_invalid: bool = False,
        odd_terms: OddTerms = "refuse",
        blank_nodes: BlankNodes | None = None,
        literals: Literals = "written",
    ) -> Loaded:
        """Adds RDF as one transaction, and applies it once however often it has to be sent.

        `file` is a path, an open file, a directory or a list of paths, and `data` is the RDF itself. Either may be compressed or a zip
        archive. Without `format`, the content decides. Facts go into `graph`, or else into the graphs that they name. `replace` first
        empties `graph`, or the default graph if there is none. It refuses RDF without facts, unless `allow_empty` is set. `key` and
        the errors are those of `update`.

        The other arguments are the options of `beam load`. `contexts` maps the URLs of JSON-LD contexts to files.
        """
        # A `str` is sent as UTF-8, whatever its file had.
        encoding = None if isinstance(data, str) else encoding
        reading = Reading(base, encoding, rdf_star, skip_invalid, odd_terms, blank_nodes, literals)
        if graph is not None:
            target = ("graph", _terms.checked_iri(graph))
        else:
            target = ("default" if replace else "dataset", "")
        with _upload.opened(file, data, format, contexts) as upload:
            names = [("file", upload.name)] if upload.name else []
            parameters = [target, *names, *upload.parameters("context"), *reading.parameters()]
            if replace and not allow_empty:
                parameters.append(("allow-empty", "false"))
            version, report = self._store("PUT" if replace else "POST", parameters, upload.body, key)
        return Loaded(version, report.get("facts", 0), tuple(report.get("ignored_keys", ())), Findings.of(report))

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
        key: str | int | uuid.UUID | None = None,
    ) -> Inserted:
        """Adds a data frame, a table of Arrow, a result, or a list of dicts or tuples, as one transaction.

        `subject` names the column of the subjects. `predicates` is a namespace for the names of all other columns, or a dict with
        the predicate of each column to write. A missing value makes no fact. Without `subject`, each row is a triple or a quad.

        `iris` lists the columns whose texts are IRIs, or maps them to a prefix. `languages` and `datatypes` map columns to theirs.
        `rdf_type` is a class for all subjects. `replace` deletes the old values of these subjects and predicates in the graph,
        also where the new value is missing. `key` and the errors are those of `update`.
        """
        batches = _quads.batches(rows, Layout(subject, predicates, graph, rdf_type, iris, languages, datatypes))
        if replace:
            update, facts = _replacement.Replacement().as_one_update(batches)
            updated = self.update(update.text, update.bindings, key=key, parameters=_replacement.PARAMETERS)
            return Inserted(updated.version, facts)
        with _documents.document() as document:
            facts = document.add(batches)
            version, _ = self._store("POST", [("dataset", ""), ("blank-nodes", "keep")], document.body(), key)
        return Inserted(version, facts)

    def patch(
        self,
        source: _upload.Source | Change | None = None,
        graph: str | None = None,
        *,
        data: str | bytes | None = None,
        deleted: Rows | None = None,
        inserted: Rows | None = None,
        odd_terms: OddTerms = "refuse",
        key: str | int | uuid.UUID | None = None,
    ) -> Patched:
        """Deletes and inserts facts as one transaction. Blank nodes are those of the database.

        `source` is a file of RDF Patch or a `Change` of a feed, and `data` is the text of a patch. Or give `deleted` and `inserted`,
        whose rows are triples or quads, and are applied in that order. With `graph`, facts without a graph are in that one, and
        others are refused. `key` and the errors are those of `update`.
        """
        has_facts = deleted is not None or inserted is not None
        if [source is not None, data is not None, has_facts].count(True) != 1:
            raise TypeError("give one of these: a file or a Change, `data`, or `deleted` and `inserted`")
        parameters = [] if graph is None else [("graph", _terms.checked_iri(graph))]
        if odd_terms != "refuse":
            parameters.append(("odd-terms", odd_terms))

        if isinstance(source, Change):
            opened = _documents.patch(source.deleted, source.inserted, graph)
        elif has_facts:
            opened = _documents.patch(deleted, inserted, graph)
        else:
            opened = _upload.as_it_is(source, data, _documents.PATCH)
        with opened as body:
            version, report = self._store("PATCH", parameters, body, key)
        return Patched(version, report["inserts"], report["deletes"], Findings.of(report))

    def _store(
        self, method: str, parameters: list[tuple[str, str]], body: Body, key: object
    ) -> tuple[Version, dict[str, Any]]:
        request = Request(Kind.WRITE, method, f"{self._root}/store", parameters, _WITH_COUNTS, body, key=_key(key))
        return self._gateways.call(request, _read_report)

    def transaction(self, *, isolation: Isolation | None = None) -> Transaction:
        """Begins a transaction. A `with` block commits it at its end, and rolls it back on an exception.

        Without `isolation`, it has the level of its database, which is "serializable" by default.
        """
        describe = Request(Kind.CONTROL, "GET", f"{self._root}/sparql", accept="application/n-triples")
        service = self._gateways.call(describe, Service.read)
        return Transaction(self._gateways, self.database, self._timeout, service, isolation)

    def transact[T](
        self, work: Callable[[Transaction], T], *, retry_for: float | None = None, isolation: Isolation | None = None
    ) -> T:
        """Calls `work` with a transaction, commits that, and returns what `work` has returned.

        After a conflict, a lost transaction or a result that was cut off, it begins again, for `retry_for` seconds, by default those
        of the client. So `work` must have no effects outside of its transaction. A commit of unknown outcome is never followed by
        another call of `work`.

        Raises TypeError for an `async def` or a generator function, whose body would run only after the commit.
        """
        if inspect.isgeneratorfunction(work):
            raise TypeError("`work` yields, so it would run only after the commit: return a list instead")
        attempts = rounds(self._gateways.retry_for if retry_for is None else retry_for)
        next(attempts)
        cut_results = 0
        while True:
            try:
                with self.transaction(isolation=isolation) as transaction:
                    return _finished(work(transaction))
            except (ConflictError, TransactionLostError, IncompleteResultError) as error:
                cut_results += isinstance(error, IncompleteResultError)
                if cut_results == _CUT_RESULTS_MAX or not next(attempts, False):
                    raise

    def changes(self, after: At | None = None, *, graph: str | None = None, follow: bool = True) -> Feed:
        """Returns the committed changes in their order, each once, also when gateways fail.

        `after` is the `place` of a change, a version, a time, or "start", which begins with all facts. By default the feed begins
        now. Unless `follow` is set, it ends when it has caught up.
        """
        return Feed(self._gateways, f"{self._root}/changes", after, graph, follow)

    def databases(self) -> list[str]:
        """Returns the sorted names of the databases that the token may use."""
        return _databases.names(self._gateways)

    def with_database(self, name: str) -> Client:
        """Returns a client for another database, which shares the connections and the options of this one. Nothing is sent."""
        return Client(self._gateways, _databases.checked_name(name), self._timeout)

    def create_database(self, name: str, *, exist_ok: bool = False) -> Client:
        """Creates an empty database, and returns a client for it. It needs an admin of all databases.

        Raises DatabaseExistsError unless `exist_ok` is set, and OutcomeUnknownError if the answer is lost.
        """
        try:
            _databases.create(self._gateways, name)
        except DatabaseExistsError:
            if not exist_ok:
                raise
        return self.with_database(name)

    def drop_database(self, name: str, *, missing_ok: bool = False) -> None:
        """Drops a database with all its facts. It needs an admin of all databases.

        Raises NotFoundError unless `missing_ok` is set, and OutcomeUnknownError if the answer is lost.
        """
        try:
            _databases.drop(self._gateways, name)
        except NotFoundError as error:
            if not missing_ok or error.code != "no_database":
                raise

    @property
    def session(self) -> Version | None:
        """The newest version that this client has read or written.

        Assign it to another client with `session=True` to continue the session there. Assign None to go on after a recovery has lost that version.
        """
        return self._gateways.session

    @session.setter
    def session(self, version: Version | str | None) -> None:
        if version is not None and not _version.SYNTAX.fullmatch(str(version)):
            raise ValueError(f"{version!r} is not a version such as 1.42")
        with self._gateways.session_lock:
            self._gateways.session = None if version is None else _version.parse(str(version))

    def close(self) -> None:
        """Closes the idle connections."""
        for gateway in self._gateways.all:
            gateway.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_exception: object) -> None:
        self.close()

    def __repr__(self) -> str:
        urls = ", ".join(gateway.url for gateway in self._gateways.all)
        return f"<{type(self).__name__}: database {self.database} at {urls}>"


def _finished[T](result: T) -> T:
    """The result is checked, and not the function, because a lambda or a decorator may hide an `async def`."""
    if inspect.iscoroutine(result):
        result.close()
    if inspect.iscoroutine(result) or inspect.isasyncgen(result):
        raise TypeError(
            "`work` is asynchronous, and nothing is committed: write it with a plain `def`, and call "
            "`await asyncio.to_thread(db.transact, work)`"
        )
    return result


def _key(given: object) -> str:
    if given is None:
        return str(uuid.uuid4())
    if isinstance(given, bool) or not isinstance(given, (str, numbers.Integral, uuid.UUID)):
        raise TypeError(f"`key` is a str, an int or a UUID, not {given!r}")
    key = given if isinstance(given, str) else str(given)
    if not re.fullmatch(r"[!-~]([ -~]{0,253}[!-~])?", key):
        raise ValueError("an idempotency key has 1 to 255 printable ASCII characters, and no space at either end")
    return key


def _read_updated(response: Response) -> Updated:
    version, report = _read_report(response)
    notice = _notice.warn(response, report.get("notice", {}).get("message"))
    return Updated(version, report.get("inserted"), report.get("deleted"), report.get("exact", False), notice)


def _read_report(response: Response) -> tuple[Version, dict[str, Any]]:
    version = _version.parse(response.headers["Beam-Version"])
    try:
        return version, json.loads(response.read())
    except ValueError as error:
        raise ProtocolError(f"the response of {response.url} to a write is not JSON") from error
