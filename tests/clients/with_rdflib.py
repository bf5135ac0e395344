"""rdflib's graphs, stored in Beam."""

import os
import unittest
from datetime import date
from itertools import product
from pathlib import Path
from urllib.error import HTTPError

from rdflib import RDF, RDFS, Graph, Literal, Namespace
from rdflib.plugins.stores.sparqlstore import SPARQLStore, SPARQLUpdateStore

URL = os.environ["BEAM_URL"] + "/sparql"
AUTH = ("beam", os.environ["BEAM_TOKEN"])
WORLD = Namespace("https://example.org/world/")
SAMPLE = Graph().parse(Path(__file__).parents[2] / "node/program/cli/src/demo/sample.ttl")


def default_graph(**options):
    return Graph(SPARQLStore(URL, auth=AUTH, context_aware=False, **options))


def named_graph(auth=AUTH, **options):
    return Graph(SPARQLUpdateStore(URL, URL, auth=auth, **options), "urn:rdflib:test")


class Stores(unittest.TestCase):
    def tearDown(self):
        graph = named_graph()
        graph.remove((None, None, None))
        self.assertEqual(len(graph), 0)

    def test_patterns_match_the_file_with_each_method_and_format(self):
        labels = (None, RDFS.label, None)
        for method, results in product(["GET", "POST", "POST_FORM"], ["xml", "json"]):
            with self.subTest(method=method, results=results):
                graph = default_graph(method=method, returnFormat=results)
                self.assertEqual(set(graph.triples(labels)), set(SAMPLE.triples(labels)))
                self.assertEqual(len(graph), len(SAMPLE))
                self.assertIn((WORLD.Mars, RDF.type, WORLD.Planet), graph)

    def test_construct_with_default_options(self):
        query = f"CONSTRUCT WHERE {{ ?s <{WORLD.capital}> ?o }}"
        self.assertEqual(set(default_graph().query(query)), set(SAMPLE.query(query)))

    def test_literals_come_back_as_written(self):
        graph = named_graph()
        values = {Literal('"<&>\\\n🌍'), Literal("Mond", lang="de"), Literal(7), Literal(date(1969, 7, 20))}
        graph.addN((WORLD.Moon, RDF.value, value, graph) for value in values)
        self.assertEqual(set(graph.objects()), values)
        self.assertIn(graph.identifier, list(graph.store.contexts()))

    def test_changes_appear_at_the_commit(self):
        graph = named_graph(autocommit=False)
        graph.add((WORLD.Moon, RDF.value, Literal(1)))
        graph.set((WORLD.Moon, RDF.value, Literal(2)))
        self.assertEqual(len(named_graph()), 0)
        graph.commit()
        self.assertEqual(list(named_graph().objects()), [Literal(2)])

    def test_a_wrong_token_is_refused(self):
        with self.assertRaisesRegex(HTTPError, "401"):
            named_graph(auth=("beam", "wrong")).add((WORLD.Moon, RDF.value, Literal(1)))


unittest.main()
