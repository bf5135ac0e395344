"""SPARQLWrapper's methods, formats and exceptions."""

import os
import unittest
import warnings

from SPARQLWrapper import GET, POST, POSTDIRECTLY, URLENCODED, SPARQLWrapper
from SPARQLWrapper.SPARQLExceptions import QueryBadFormed, Unauthorized

AUSTRIA = "https://example.org/world/Austria"
WHERE = 'WHERE { ?s ?p "Österreich"@de }'


def send(text, results="json", method=GET, encoding=URLENCODED, token=os.environ["BEAM_TOKEN"]):
    beam = SPARQLWrapper(os.environ["BEAM_URL"] + "/sparql", returnFormat=results)
    beam.setCredentials("beam", token)
    beam.setMethod(method)
    beam.setRequestMethod(encoding)
    beam.setQuery(text)
    return beam.query()


class Wrapper(unittest.TestCase):
    def setUp(self):
        # It only warns if it receives another format than it asked for.
        warnings.simplefilter("error", RuntimeWarning)

    def test_methods(self):
        for method, encoding in [(GET, URLENCODED), (POST, URLENCODED), (POST, POSTDIRECTLY)]:
            rows = send(f"SELECT ?s {WHERE}", "json", method, encoding).convert()["results"]["bindings"]
            self.assertEqual(rows, [{"s": {"type": "uri", "value": AUSTRIA}}])

    def test_formats_of_rows(self):
        query = f"SELECT ?s {WHERE}"
        self.assertEqual(send(query, "xml").convert().getElementsByTagName("uri")[0].firstChild.data, AUSTRIA)
        self.assertEqual(send(query, "csv").convert().decode().split(), ["s", AUSTRIA])
        self.assertEqual(send(query, "tsv").convert().decode().split(), ["?s", f"<{AUSTRIA}>"])

    def test_formats_of_graphs(self):
        query = f"CONSTRUCT {WHERE}"
        for results in ["xml", "json-ld"]:
            self.assertEqual([str(subject) for subject in send(query, results).convert().subjects()], [AUSTRIA])
        for results in ["turtle", "n3"]:
            self.assertIn('"Österreich"@de', send(query, results).convert().decode())

    def test_updates(self):
        fact = '{ GRAPH <urn:sparqlwrapper> { <urn:a> <urn:p> "ä+&" } }'
        for verb, encoding, exists in [("INSERT", URLENCODED, True), ("DELETE", POSTDIRECTLY, False)]:
            send(f"{verb} DATA {fact}", "json", POST, encoding).response.close()
            self.assertIs(send(f"ASK {fact}").convert()["boolean"], exists)

    def test_errors(self):
        self.assertRaisesRegex(QueryBadFormed, "did you mean LIMIT", send, f"SELECT ?s {WHERE} LIMT 1")
        self.assertRaises(Unauthorized, send, "ASK {}", token="wrong")


unittest.main()
