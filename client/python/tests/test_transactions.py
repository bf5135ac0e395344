"""Transactions over several requests."""

import asyncio
import gzip
import io
import unittest
import zipfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock

import beam_rdf
from harness import (
    Proxy,
    answer_lost,
    beam,
    database,
    new_iri,
    passed_on,
    refusal,
    request_lost,
)

ADD_ONE = "INSERT { ?s <urn:has> [] } WHERE {}"
ALL = "SELECT ?o { ?s ?p ?o }"


def facts_of(subject: beam_rdf.IRI) -> int:
    return len(database().query(ALL, {"s": subject}, at="latest"))


class Transactions(unittest.TestCase):
    def test_a_weaker_level_has_no_conflict_for_its_queries(self) -> None:
        db = beam_rdf.connect(database().url)
        subject = new_iri()
        with db.transaction(isolation="snapshot") as transaction:
            transaction.query(ALL, {"s": subject})
            transaction.update(ADD_ONE, {"s": subject})
            db.update(ADD_ONE, {"s": subject})
        self.assertEqual(facts_of(subject), 2)
        self.assertRaises(ValueError, db.transaction, isolation="weak")

    def test_work_that_would_run_after_the_commit_is_refused(self) -> None:
        subject = new_iri()

        async def waiting(transaction: beam_rdf.Transaction) -> None:
            transaction.update(ADD_ONE, {"s": subject})

        def hiding(transaction: beam_rdf.Transaction) -> object:
            transaction.update(ADD_ONE, {"s": subject})
            return waiting(transaction)

        def yielding(transaction: beam_rdf.Transaction) -> Iterator[None]:
            transaction.update(ADD_ONE, {"s": subject})
            yield

        self.assertRaisesRegex(TypeError, "to_thread", database().transact, waiting)
        self.assertRaisesRegex(TypeError, "to_thread", database().transact, hiding)
        self.assertRaisesRegex(TypeError, "yields", database().transact, yielding)
        self.assertEqual(facts_of(subject), 0)
        asyncio.run(asyncio.to_thread(database().transact, lambda each: each.update(ADD_ONE, {"s": subject})))
        self.assertEqual(facts_of(subject), 1)

    def test_a_block_commits_at_its_end_and_only_then(self) -> None:
        db = beam_rdf.connect(database().url)
        subject = new_iri()
        graph = new_iri()
        with db.transaction() as transaction:
            transaction.update(ADD_ONE, {"s": subject})
            transaction.load(data=f"<{subject}> <urn:n> 1 .", graph=graph)
            transaction.keep_alive()
            self.assertRaises(beam_rdf.ParseError, transaction.query, "SELECT")
            self.assertEqual((len(transaction.query(ALL, {"s": subject})), facts_of(subject)), (2, 0))
        self.assertEqual(db.session, transaction.version)
        self.assertEqual(db.query("SELECT ?g { GRAPH ?g { ?s <urn:n> 1 } }", {"s": subject}).scalar(), graph)
        self.assertRaises(beam_rdf.TransactionClosedError, transaction.query, ALL)

        with self.assertRaises(KeyError), db.transaction() as transaction:
            transaction.update(ADD_ONE, {"s": subject})
            raise KeyError
        with db.transaction() as transaction:
            transaction.update(ADD_ONE, {"s": subject})
            transaction.rollback()
        with self.assertRaisesRegex(beam_rdf.TransactionClosedError, "step"), db.transaction() as transaction:
            transaction.update(ADD_ONE, {"s": subject})
            self.assertRaises(beam_rdf.ParseError, transaction.update, "INSERT")
        self.assertEqual(facts_of(subject), 2)

    def test_conflicts_are_raised_or_retried(self) -> None:
        db = database()
        counter = {"s": new_iri()}
        db.update("INSERT { ?s <urn:n> 0 } WHERE {}", counter)

        def increment(transaction: beam_rdf.Transaction) -> int:
            old: int = transaction.query(ALL, counter).scalar()
            transaction.update(
                "DELETE { ?s <urn:n> ?old } INSERT { ?s <urn:n> ?new } WHERE {}",
                {**counter, "old": old, "new": old + 1},
            )
            return old

        with self.assertRaises(beam_rdf.ConflictError), db.transaction() as transaction:
            increment(transaction)
            db.transact(increment)
        with ThreadPoolExecutor(4) as threads:
            self.assertEqual(sorted(threads.map(lambda _: db.transact(increment), range(12))), list(range(1, 13)))
        self.assertEqual(db.query(ALL, counter).scalar(), 13)

    def test_lost_answers_apply_nothing_twice(self) -> None:
        def calls_and_facts(requests_before_loss: int) -> tuple[int, int]:
            subject = new_iri()
            work = mock.Mock(side_effect=lambda transaction: transaction.update(ADD_ONE, {"s": subject}))
            beam_rdf.connect(Proxy(self, *[passed_on] * requests_before_loss, answer_lost).url).transact(work)
            return work.call_count, facts_of(subject)

        # The requests are the service description, begin, update and commit.
        self.assertEqual([calls_and_facts(count) for count in range(4)], [(1, 1), (1, 1), (2, 1), (1, 1)])

    def test_a_text_means_the_same_as_outside(self) -> None:
        beam("database", "create", "graphs")
        db = beam_rdf.connect(database().url, database="graphs")
        db.load(data="<urn:a> <urn:b> 1 .", graph="urn:g")
        for union in ("false", "true"):
            beam("config", "set", "union-default-graph", union, "--database", "graphs")
            db.query("ASK {}", at="latest")
            with db.transaction() as transaction:
                transaction.update("DELETE DATA { GRAPH <urn:x-arq:DefaultGraph> { <urn:a> <urn:b> 1 } }")
                self.assertEqual([len(reader.query(ALL)) for reader in (transaction, db)], [int(union == "true")] * 2)
        db.transact(
            lambda transaction: transaction.update(
                "DELETE WHERE { ?s ?p 1 }", parameters={"delete-from-all-graphs": True}
            )
        )
        self.assertFalse(db.query(ALL))

    def test_parameters_mean_the_same_as_outside(self) -> None:
        db = database()
        dog, animal, rex = new_iri(), new_iri(), new_iri()
        db.load(data=f"<{dog}> <http://www.w3.org/2000/01/rdf-schema#subClassOf> <{animal}> . <{rex}> a <{dog}> .")
        question = f"ASK {{ <{rex}> a <{animal}> }}"
        cases: list[tuple[dict[str, bool | str], bool]] = [
            ({}, False),
            ({"infer": True}, True),
            ({"infer": "TRUE", "reasoning": False}, True),
            ({"infer": False, "reasoning": True}, False),
        ]
        with db.transaction() as transaction:
            for parameters, infers in cases:
                answers = [bool(reader.query(question, parameters=parameters)) for reader in (transaction, db)]
                self.assertEqual(answers, [infers] * 2, parameters)
            self.assertEqual(*(reader.query("SELECT (<a> AS ?a) {}").scalar() for reader in (transaction, db)))
            self.assertRaisesRegex(ValueError, "`at`", transaction.query, question, parameters={"at": "1.1"})
            self.assertRaisesRegex(ValueError, "LIMIT", transaction.query, question, parameters={"limit": 1})
            transaction.update(
                f"INSERT {{ <{rex}> <urn:n> 1 }} WHERE {{ <{rex}> a <{animal}> }}", parameters={"infer": True}
            )
            transaction.load(data=f"<{rex}> <urn:sees> <relative> .")
        db.load(data=f"<{rex}> <urn:sees> <relative> .")
        self.assertEqual(facts_of(rex), 3)

    def test_a_delete_that_leaves_facts_in_a_named_graph_is_refused(self) -> None:
        db = database()
        subject = new_iri()
        db.load(data=f"<{subject}> <urn:n> 1 .", graph=new_iri())

        def delete(writer: beam_rdf.Client | beam_rdf.Transaction) -> None:
            writer.update(f"DELETE WHERE {{ <{subject}> ?p ?o }}", parameters={"union-default-graph": True})

        self.assertRaisesRegex(beam_rdf.RequestError, "a DELETE without GRAPH", delete, db)
        self.assertRaisesRegex(beam_rdf.RequestError, "a DELETE without GRAPH", db.transact, delete)

    def test_a_load_into_a_graph_takes_no_facts_of_another(self) -> None:
        db = database()
        graph = f"http://example.org/{new_iri()}/"

        def load(file: Path | bytes, format: str | None = None) -> None:
            db.transact(lambda transaction: transaction.load(file, graph, format=format))

        trig = b"<urn:other> { <urn:a> <urn:b> 1 }"
        path = db.directory / "other.trig.gz"
        path.write_bytes(gzip.compress(trig))
        self.assertRaisesRegex(ValueError, "can name graphs", load, trig, "trig")
        self.assertRaisesRegex(ValueError, "can name graphs", load, path)
        archive = io.BytesIO()
        with zipfile.ZipFile(archive, "w") as members:
            members.writestr("other.trig", trig)
        for packed in (archive.getvalue(), gzip.compress(archive.getvalue())):
            self.assertRaisesRegex(ValueError, "can name graphs", load, packed, "turtle")
        for unnamed in (trig, path.read_bytes(), b"<urn:a> <urn:b> <urn:c> <urn:other> ."):
            self.assertRaises(beam_rdf.ParseError, load, unnamed)

        load(gzip.compress(b"<a> <urn:b> 1 ."))
        load(
            b'<?xml version="1.0"?><Bag xmlns="urn:" xmlns:r="http://www.w3.org/1999/02/22-rdf-syntax-ns#" r:about="b"/>'
        )
        rows = db.query(f"SELECT ?s {{ GRAPH <{graph}> {{ ?s ?p ?o }} }} ORDER BY ?s")
        self.assertEqual(list(rows), [(graph + "a",), (graph + "b",)])

    def test_the_beginning_waits_while_too_many_are_open(self) -> None:
        too_many = refusal(429, "too_many_requests")
        proxy = Proxy(self, passed_on, too_many, passed_on, too_many, too_many)
        with self.assertRaisesRegex(beam_rdf.UnavailableError, "too_many_requests") as raised:
            beam_rdf.connect(proxy.url, retry_for=0).transaction()
        self.assertEqual(raised.exception.status, 429)
        self.assertTrue(beam_rdf.connect(proxy.url).transact(lambda transaction: transaction.query("ASK {}")))

    def test_a_commit_of_unknown_outcome_can_be_repeated(self) -> None:
        proxy = Proxy(self, passed_on, passed_on, passed_on, answer_lost, usually=request_lost)
        subject = new_iri()
        with (
            self.assertRaises(beam_rdf.OutcomeUnknownError),
            beam_rdf.connect(proxy.url, retry_for=0).transaction() as transaction,
        ):
            transaction.update(ADD_ONE, {"s": subject})
        self.assertRaises(beam_rdf.TransactionClosedError, transaction.rollback)

        proxy.usually = passed_on
        version = transaction.commit()
        self.assertEqual((len(database().query(ALL, {"s": subject}, at=version)), facts_of(subject)), (1, 1))
