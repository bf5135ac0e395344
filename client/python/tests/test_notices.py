"""An answer that lacks rows for their geometries gives a warning."""

import unittest

from beam_rdf import BeamWarning, RequestError
from harness import new_database

PREFIXES = """PREFIX geo: <http://www.opengis.net/ont/geosparql#>
PREFIX geof: <http://www.opengis.net/def/function/geosparql/> """
PLACES = "{ ?s geo:asWKT ?w FILTER(geof:sfWithin(?w, 'BOX(0 0,9 9)'^^geo:wktLiteral)) }"
SAYS = r'could not use 1 value. It is "POINT\(5": invalid WKT'


class Notices(unittest.TestCase):
    def test_queries_and_updates_warn_of_dropped_rows(self) -> None:
        db = new_database()
        facts = "<urn:a> geo:asWKT 'POINT(1 1)'^^geo:wktLiteral . <urn:b> geo:asWKT 'POINT(5'^^geo:wktLiteral"
        db.update(f"{PREFIXES} INSERT DATA {{ {facts} }}")

        for form in ("SELECT ?s", "CONSTRUCT { ?s a <urn:Near> }"):
            with self.assertWarnsRegex(BeamWarning, SAYS) as caught:
                result = db.query(PREFIXES + form + PLACES)
            self.assertEqual(([row[0] for row in result], caught.filename), (["urn:a"], __file__))
            self.assertRegex(result.notice or "", SAYS)
            with self.assertWarnsRegex(BeamWarning, SAYS):
                self.assertEqual(len(list(db.stream(PREFIXES + form + PLACES))), 1)
        with self.assertWarnsRegex(BeamWarning, SAYS):
            self.assertFalse(db.query(PREFIXES + "ASK { <urn:b> geo:asWKT ?w FILTER(geof:isEmpty(?w)) }"))

        update = f"{PREFIXES} INSERT {{ ?s a <urn:Near> }} WHERE {PLACES}"
        with self.assertRaisesRegex(RequestError, "skip-unusable-geometries"):
            db.update(update)
        db.update("INSERT DATA { GRAPH <urn:beam:config> { <urn:beam:config> <urn:beam:skip-unusable-geometries> true } }")
        with self.assertWarnsRegex(BeamWarning, SAYS):
            self.assertEqual(db.update(update).inserted, 1)
        with db.transaction() as transaction:
            with self.assertWarnsRegex(BeamWarning, SAYS):
                transaction.query(PREFIXES + "SELECT ?s" + PLACES)
            with self.assertWarnsRegex(BeamWarning, "Rows may be missing"):
                transaction.update(update)
        self.assertIsNone(db.query("ASK {}").notice)
