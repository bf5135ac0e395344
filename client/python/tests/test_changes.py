"""The change feed."""

import unittest
from concurrent.futures import ThreadPoolExecutor

import beam_rdf
from beam_rdf import IRI, Fact, Literal
from harness import Gateway, Proxy, database, head, new_iri, passed_on


def facts_of(graph: IRI) -> set[Fact]:
    result = database().query("SELECT ?s ?p ?o { GRAPH ?g { ?s ?p ?o } }", {"g": graph})
    return {Fact(row.s, row.p, row.o, graph) for row in result.terms()}


class Changes(unittest.TestCase):
    def test_a_copy_has_no_gap_and_no_repeat_while_gateways_are_killed(self) -> None:
        db = database()
        graph = new_iri()
        text = Literal('a "b" .\n\u2028 é', language="en")
        db.update(
            "INSERT { GRAPH ?g { [] <urn:says> ?text, <<( <urn:a> <urn:b> 1 )>> } } WHERE {}",
            {"g": graph, "text": text},
        )
        gateways = [Gateway(), Gateway()]
        feed = beam_rdf.connect([*(gateway.url for gateway in gateways), db.url]).changes("start", graph=graph)
        snapshot = next(feed)
        copy = set(snapshot.inserted)
        self.assertEqual((snapshot.kind, copy), ("snapshot", facts_of(graph)))

        written = []
        changes = []
        for turn in range(3):
            # A large change spans several events.
            written.append(db.load(data="[] <urn:n> 1 .\n" * 1000, graph=graph).version)
            written.append(db.update(f"DELETE WHERE {{ GRAPH <{graph}> {{ ?s <urn:n> 1 }} }}").version)
            written.append(db.update(f"INSERT DATA {{ GRAPH <{graph}> {{ [] <urn:turn> {turn} }} }}").version)
            changes += [next(feed) for _ in range(3 if turn else 1)]
            if gateways:
                gateways.pop(0).kill()
        changes += [next(feed), next(feed)]
        for change in changes:
            copy = copy - set(change.deleted) | set(change.inserted)
        self.assertEqual(([change.version for change in changes], copy), (written, facts_of(graph)))
        self.assertEqual(changes[-1].inserted[0].value, 2)

        for after in (changes[3].place, changes[3].version):
            self.assertEqual([change.version for change in db.changes(after, graph=graph, follow=False)], written[4:])
        self.assertEqual(list(db.changes(feed.place, graph=graph, follow=False)), [])

        with ThreadPoolExecutor(1) as thread:
            waiting = thread.submit(list, feed)
            db.query("ASK {}")
            feed.close()
            self.assertEqual(waiting.result(timeout=10), [])

    def test_it_begins_at_the_call_and_drops_what_is_unfinished(self) -> None:
        db = database()
        graph = new_iri()
        stream = head(200, {"content-type": "text/event-stream", "transfer-encoding": "chunked"})
        unfinished = b"data: TX .\ndata: # transaction 9.9\ndata: A <urn:a> <urn:b> <urn:c> .\n\ndata: TC .\nid: 9.9\n"
        outage = b'event: problem\ndata: {"status": 503, "code": "no_quorum", "detail": "no quorum"}\n\n'
        faults = [
            (lambda _, events=events: stream + b"%x\r\n%s\r\n" % (len(events), events))
            for events in (unfinished, outage)
        ]
        proxies = [Proxy(self, passed_on, faults[0]), Proxy(self, faults[1])]

        db.load(data="<urn:a> <urn:b> 1 .", graph=graph)
        with beam_rdf.connect([*(proxy.url for proxy in proxies), db.url]).changes(graph=graph) as feed:
            version = db.load(data="<urn:a> <urn:b> 2 .", graph=graph).version
            change = next(feed)
        self.assertEqual((change.version, [fact.value for fact in change.inserted]), (version, [2]))
        self.assertEqual([len(proxy.seen) for proxy in proxies], [2, 1])
        self.assertRaises(beam_rdf.RequestError, db.changes, "nowhere")
