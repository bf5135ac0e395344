"""Listing, creating and dropping databases."""

import unittest
import uuid
from urllib.parse import parse_qs

import beam_rdf
from harness import (
    Proxy,
    answer_lost,
    database,
    refusal,
    refusing_url,
    response,
    stored,
)


class Databases(unittest.TestCase):
    def setUp(self) -> None:
        self.name = uuid.uuid4().hex

    def test_the_life_of_a_database(self) -> None:
        db = database()
        with db.create_database(self.name) as new:
            new.update("INSERT DATA { <urn:a> <urn:b> 1 }")
        self.assertLessEqual({"default", self.name}, set(db.databases()))
        self.assertEqual(len(stored(db.with_database(self.name))), 1)
        self.assertRaises(beam_rdf.DatabaseExistsError, db.create_database, self.name)
        self.assertEqual(len(stored(db.create_database(self.name, exist_ok=True))), 1)

        db.drop_database(self.name)
        self.assertNotIn(self.name, db.databases())
        self.assertRaises(beam_rdf.NotFoundError, new.query, "ASK {}")
        self.assertRaises(beam_rdf.NotFoundError, db.drop_database, self.name)
        db.drop_database(self.name, missing_ok=True)
        self.assertRaises(beam_rdf.RequestError, db.drop_database, "default", missing_ok=True)

    def test_the_gateway_learns_that_this_is_no_program_of_fuseki(self) -> None:
        proxy = Proxy(self)
        db = beam_rdf.connect(proxy.url)
        new = db.create_database(self.name)
        self.assertEqual(parse_qs(proxy.seen[0].body.decode()), {"dbName": [self.name], "language-tags": ["lower"]})
        new.transact(lambda transaction: transaction.insert([("urn:a", "urn:b", 1)]))
        new.patch(deleted=[("urn:a", "urn:b", 1)])
        db.drop_database(self.name)
        self.assertEqual({exchange.headers["User-Agent"] for exchange in proxy.seen}, {"beam-rdf"})

    def test_a_lost_answer_is_not_followed_by_another_attempt(self) -> None:
        proxy = Proxy(self, answer_lost, answer_lost)
        db = beam_rdf.connect(proxy.url)
        for call in (db.create_database, db.drop_database):
            self.assertRaisesRegex(beam_rdf.OutcomeUnknownError, "`databases`", call, self.name)
        self.assertEqual(len(proxy.seen), 2)

    def test_a_request_that_was_turned_away_is_sent_again(self) -> None:
        db = beam_rdf.connect([refusing_url(self), Proxy(self, refusal(503, "unavailable")).url])
        db.create_database(self.name)
        self.assertIn(self.name, db.databases())

    def test_wrong_names_and_wrong_servers(self) -> None:
        proxy = Proxy(self, lambda _: response(200, {}), lambda _: response(404, {}))
        db = beam_rdf.connect(proxy.url)
        for call in (db.create_database, db.drop_database, db.with_database):
            for name in ("", "../a", "a&dbName=b"):
                self.assertRaisesRegex(ValueError, "not the name", call, name)
        self.assertRaises(beam_rdf.ProtocolError, db.databases)
        self.assertRaises(beam_rdf.NotFoundError, db.drop_database, self.name, missing_ok=True)
