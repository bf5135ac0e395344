"""Gateways that are killed or frozen, answers that are lost, and results that are cut off."""

import io
import signal
import threading
import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import beam_rdf
from harness import (
    Exchange,
    Fault,
    Gateway,
    Proxy,
    answer_lost,
    database,
    eventually,
    head,
    new_iri,
    numbers,
    passed_on,
    refusal,
    refusing_url,
    request_lost,
    response,
)


def add_one(graph: str) -> str:
    """An update that adds another fact each time that it is applied."""
    return f"INSERT DATA {{ GRAPH <{graph}> {{ [] <urn:n> 1 }} }}"


def facts_in(graph: str, db: beam_rdf.Client | None = None) -> int:
    text = f"SELECT * {{ GRAPH <{graph}> {{ ?s ?p ?o }} }}"
    return len(database().query(text, at="latest") if db is None else db.query(text))


def bad_gateway(exchange: Exchange) -> bytes:
    exchange.forward()
    return response(502, {}, b"<html>Bad Gateway</html>")


def half_of_the_answer(exchange: Exchange) -> bytes:
    return response(*exchange.forward())[:-10]


def half_of_the_head(exchange: Exchange) -> bytes:
    return response(*exchange.forward()).partition(b"content-length")[0]


class Writes(unittest.TestCase):
    def test_each_is_applied_once_while_gateways_are_killed(self) -> None:
        gateways = [Gateway() for _ in range(4)]
        db = beam_rdf.connect([gateway.url for gateway in gateways])
        graph = new_iri()
        acknowledged: list[int] = []
        is_over = threading.Event()

        def write(writer: int) -> None:
            while not is_over.is_set():
                if writer % 2:
                    db.update(add_one(graph))
                else:
                    db.load(data="[] <urn:n> 1 .", graph=graph, blank_nodes="new")
                acknowledged.append(writer)

        def await_writes(count: int) -> None:
            eventually("writes go on", lambda: len(acknowledged) >= count or any(writer.done() for writer in writers))

        with ThreadPoolExecutor(6) as threads:
            writers = [threads.submit(write, writer) for writer in range(6)]
            try:
                for gateway in gateways[:-1]:
                    await_writes(len(acknowledged) + 15)
                    gateway.kill()
                await_writes(len(acknowledged) + 15)
            finally:
                is_over.set()
        for writer in writers:
            writer.result()
        self.assertEqual(facts_in(graph, db), len(acknowledged))
        gateways[-1].kill()

    @mock.patch("beam_rdf._failover._FIRST_PAUSE_SECONDS", 0.001)
    def test_a_lost_answer_is_asked_for_under_the_same_key(self) -> None:
        faults = (
            request_lost,
            answer_lost,
            bad_gateway,
            refusal(503, "no_quorum"),
            half_of_the_answer,
            half_of_the_head,
        )
        file = io.BytesIO(b"skipped [] <urn:n> 1 .")
        file.seek(8)
        path = database().directory / "one.ttl"
        path.write_text("[] <urn:n> 1 .")
        writes: list[Callable[[beam_rdf.Client, str], object]] = [
            lambda db, graph: db.update(add_one(graph)),
            lambda db, graph: db.load(file, graph),
            lambda db, graph: db.load(path, graph),
            lambda db, graph: db.load(io.StringIO("[] <urn:n> 1 ."), graph),
        ]
        for write in writes:
            proxy = Proxy(self, *faults)
            db = beam_rdf.connect([refusing_url(self), proxy.url])
            graph = new_iri()
            write(db, graph)
            self.assertEqual(len(proxy.seen), len(faults) + 1)
            self.assertEqual(len({(exchange.headers["Idempotency-Key"], exchange.body) for exchange in proxy.seen}), 1)

            self.assertEqual(facts_in(graph, db), 1)

    def test_an_unknown_outcome_is_never_reported_as_a_refusal(self) -> None:
        for later in (request_lost, refusal(503, "unavailable"), refusal(401, "unauthenticated")):
            graph = new_iri()
            db = beam_rdf.connect(Proxy(self, answer_lost, usually=later).url, retry_for=0.05)
            with self.assertRaisesRegex(beam_rdf.OutcomeUnknownError, "may or may not be committed") as raised:
                db.update(add_one(graph))
            database().update(add_one(graph), key=raised.exception.key)
            self.assertEqual(facts_in(graph), 1)

        for url in (refusing_url(self), Proxy(self, usually=refusal(503, "no_quorum")).url):
            self.assertRaises(beam_rdf.UnavailableError, beam_rdf.connect(url, retry_for=0.05).update, add_one(graph))

    def test_a_frozen_gateway_is_left(self) -> None:
        frozen = Gateway()
        self.addCleanup(frozen.kill)
        db = beam_rdf.connect([frozen.url, database().url])
        db.query("ASK {}")
        graph = new_iri()
        frozen.process.send_signal(signal.SIGSTOP)
        with mock.patch.multiple("beam_rdf._gateway", _CHECK_AFTER_SECONDS=0.1, _CONNECT_SECONDS=0.5):
            db.update(add_one(graph))
        frozen.process.send_signal(signal.SIGCONT)
        self.assertEqual(facts_in(graph, beam_rdf.connect(frozen.url)), 1)


def cut(framing: str, keep: Callable[[bytes], int]) -> Fault:
    def fault(exchange: Exchange) -> bytes:
        status, headers, body = exchange.forward()
        part = body[: keep(body)]
        if framing == "length":
            return head(status, {**headers, "content-length": str(len(body))}) + part
        if framing == "chunks":
            return head(status, {**headers, "transfer-encoding": "chunked"}) + (
                b"%x\r\n%s\r\n" % (len(part), part) if part else b""
            )
        return head(status, headers) + part

    return fault


READERS: dict[str, Callable[[beam_rdf.Client, str], object]] = {
    "rows": lambda db, text: list(db.query(text)),
    "terms": lambda db, text: list(db.query(text).terms()),
    "len": lambda db, text: len(db.query(text)),
    "arrow": lambda db, text: db.query(text).to_arrow(),
    "pandas": lambda db, text: db.query(text).to_pandas(),
    "stream": lambda db, text: list(db.stream(text)),
}


class CutOff(unittest.TestCase):
    def test_every_way_of_reading_raises(self) -> None:
        places: list[Callable[[bytes], int]] = [
            lambda _: 0,
            lambda body: body.index(b"\n") + 1,
            lambda body: len(body) - 2,
        ]
        proxy = Proxy(self)
        db = beam_rdf.connect(proxy.url)
        for text in (numbers(2), f"CONSTRUCT {{ <urn:a> <urn:b> ?d0 }} {{ {numbers(1)} }}"):
            for name, read in READERS.items():
                with self.subTest(text=text, reader=name):
                    for framing in ("length", "chunks"):
                        for keep in places:
                            proxy.usually = cut(framing, keep)
                            self.assertRaises(beam_rdf.IncompleteResultError, read, db, text)
                    proxy.usually = cut("none", places[1])
                    self.assertRaisesRegex(beam_rdf.ProtocolError, "cut off", read, db, text)

    def test_another_gateway_gives_the_whole_result(self) -> None:
        cutting = Proxy(self, usually=cut("chunks", lambda body: body.index(b"\n", 100) + 1))
        db = beam_rdf.connect([cutting.url, database().url])
        self.assertEqual([len(db.query(numbers(3))) for _ in range(2)], [1000, 1000])
        self.assertEqual(len(cutting.seen), 1)

    @mock.patch("beam_rdf._failover._FIRST_PAUSE_SECONDS", 0.001)
    def test_transact_goes_on_at_the_only_gateway(self) -> None:
        def add(transaction: beam_rdf.Transaction) -> None:
            transaction.keep_alive()
            transaction.query("ASK {}")
            transaction.update(add_one(graph))

        # The first response to each kind of request is cut off.
        def cut_once(exchange: Exchange) -> bytes:
            request = (exchange.method, exchange.target.partition("?")[2])
            if request in damaged:
                return passed_on(exchange)
            damaged.add(request)
            status, headers, body = exchange.forward()
            return head(status, {**headers, "transfer-encoding": "chunked"})[: None if body or status == 201 else -2]

        damaged: set[tuple[str, str]] = set()
        graph = new_iri()
        proxy = Proxy(self, usually=cut_once)
        db = beam_rdf.connect(proxy.url)
        db.transact(add)
        self.assertEqual((facts_in(graph), len(damaged)), (1, 7))

        proxy.usually = lambda exchange: (half_of_the_answer if "QUERY" in exchange.target else passed_on)(exchange)
        work = mock.Mock(side_effect=lambda transaction: transaction.query(numbers(1)))
        self.assertRaises(beam_rdf.IncompleteResultError, db.transact, work)
        self.assertEqual(work.call_count, 3)

    def test_a_gateway_that_is_killed_during_a_result(self) -> None:
        gateway = Gateway()
        rows = beam_rdf.connect(gateway.url).stream(numbers(9))
        self.assertEqual(len(next(rows)), 9)
        gateway.kill()
        self.assertRaises(beam_rdf.IncompleteResultError, list, rows)
