"""Patches, as text and as facts."""

import gzip
import io
import tempfile
import unittest
from pathlib import Path
from typing import Any

import beam_rdf
from beam_rdf import IRI, Literal
from harness import AWKWARD_TEXT, Proxy, answer_lost, new_database, stored

A = IRI("urn:a")
G = IRI("urn:g")
OLD = (A, A, Literal("old"))
NEW = (A, A, Literal("new"))
PATCH = 'TX .\nD <urn:a> <urn:a> "old" .\nA <urn:a> <urn:a> "new" .\nTC .\n'


def in_both_graphs(url: str | None = None) -> beam_rdf.Client:
    db = new_database()
    db.insert([OLD, (*OLD, G)])
    return beam_rdf.connect(url, database=db.database) if url else db


class Patches(unittest.TestCase):
    def test_a_deleted_fact_needs_its_object(self) -> None:
        with self.assertRaisesRegex(ValueError, "has no object"):
            in_both_graphs().patch(deleted=[(*OLD[:2], None)])

    def test_every_kind_of_source(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            path = Path(directory, "changes.rdfp.gz")
            path.write_bytes(gzip.compress(PATCH.encode()))
            cases: list[dict[str, Any]] = [{"source": path}, {"source": io.StringIO(PATCH)}, {"data": PATCH}]
            for arguments in [*cases, {"deleted": [OLD], "inserted": [NEW]}]:
                db = in_both_graphs()
                patched = db.patch(**arguments)
                self.assertEqual((patched.inserts, patched.deletes, patched.version), (1, 1, db.session))
                self.assertEqual(stored(db), {(*NEW, None), (*OLD, G)})

    def test_a_graph(self) -> None:
        db = in_both_graphs()
        db.patch(data=PATCH, graph=G)
        self.assertEqual(stored(db), {(*OLD, None), (*NEW, G)})
        db.patch(deleted=[NEW], graph=G)
        self.assertEqual(stored(db), {(*OLD, None)})

    def test_a_transaction_changes_the_same_graphs(self) -> None:
        for graph, other in ((None, G), (G, None)):
            db = in_both_graphs()
            with db.transaction() as transaction:
                transaction.patch(deleted=[OLD, NEW], inserted=[NEW], graph=graph)
                transaction.patch(deleted=[])
            self.assertEqual(stored(db), {(*NEW, graph), (*OLD, other)})
        self.assertEqual(db.patch(deleted=[]).deletes, 0)

    def test_a_feed_makes_an_equal_copy(self) -> None:
        source = new_database()
        source.update(
            "INSERT { [] <urn:p> ?x, 01 . GRAPH <urn:g> { [] <urn:p> <<( <urn:a> <urn:p> 1 )>> } } WHERE {}",
            {"x": AWKWARD_TEXT},
        )
        source.patch(data='A <_:a:b> <urn:p> 01 .\nA <_:a:b> <urn:p> "x"@en .\n')
        start = next(source.changes("start", follow=False))
        source.update("DELETE WHERE { ?s <urn:p> 01 }")

        copy = new_database()
        in_steps = new_database()
        for change in [start, *source.changes(start.place, follow=False)]:
            copy.patch(change)
            with in_steps.transaction() as transaction:
                transaction.patch(change)
        self.assertEqual(len(stored(source)), 3)
        self.assertEqual([stored(copy), stored(in_steps)], [stored(source)] * 2)

    def test_a_patch_is_applied_once(self) -> None:
        db = in_both_graphs(Proxy(self, answer_lost).url)
        first = db.patch(data=PATCH, key="once")
        db.update("CLEAR ALL")
        self.assertEqual(db.patch(data=PATCH, key="once"), first)
        self.assertEqual(stored(db), set())

    def test_odd_terms(self) -> None:
        db = new_database()
        odd = 'A <urn:a|b> <urn:a> "x" .\n'
        self.assertRaises(beam_rdf.ParseError, db.patch, data=odd)
        self.assertEqual(db.patch(data=odd, odd_terms="repair").findings.repaired, 1)

    def test_a_mistake_changes_nothing(self) -> None:
        db = in_both_graphs()
        before = stored(db)
        with self.assertRaises(beam_rdf.ParseError) as raised:
            db.patch(data=PATCH + "oops\n")
        self.assertEqual(raised.exception.line, 5)
        self.assertRaisesRegex(TypeError, "one of these", db.patch)
        self.assertRaisesRegex(TypeError, "one of these", db.patch, data=PATCH, deleted=[OLD])
        self.assertRaisesRegex(ValueError, "as `data`", db.patch, PATCH)
        self.assertRaisesRegex(TypeError, "with the client", db.transaction().patch, "changes.rdfp")

        wildcard = IRI("http://www.openrdf.org/schema/sesame#wildcard")
        for fact in ((A, A, wildcard), (*OLD, IRI("http://rdf4j.org/schema/rdf4j#nil"))):
            with self.assertRaisesRegex(ValueError, "another meaning"), db.transaction() as transaction:
                transaction.patch(deleted=[fact])
        self.assertEqual(stored(db), before)
