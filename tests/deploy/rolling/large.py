"""Updates that take several log entries, and that no reader may see in part."""

import random

from .checks import expect
from .client import Client

# With 1,000 characters each, these facts do not fit into one entry of 900 KB.
FACTS = 1200


def triples(generation: int) -> list[str]:
    """Each generation has other texts, so an update changes every fact."""
    draw = random.Random(generation)
    return [f'<urn:page{n}> <urn:text> "{generation} {draw.randbytes(500).hex()}"' for n in range(FACTS)]


class LargeGraph:
    """A graph whose facts are all replaced by each update. It is empty in generation 0."""

    def __init__(self, client: Client) -> None:
        self.client = client
        self.iri = f"<urn:{client.name}-large>"
        self.acknowledged = 0

    def large_update(self, turn: int) -> None:
        """Alternates between a drop and a delete of each fact, and between the command and the gateway."""
        generation = turn + 1
        removal = f"DELETE WHERE {{ GRAPH {self.iri} {{ ?s ?p ?o }} }}" if turn % 2 else f"DROP SILENT GRAPH {self.iri}"
        update = f"{removal} ; INSERT DATA {{ GRAPH {self.iri} {{ {' . '.join(triples(generation))} }} }}"
        if turn // 2 % 2:
            self.client.request("POST", "/sparql", update, {"Content-Type": "application/sparql-update"})
        else:
            self.client.command("update", "@" + self.client.cluster.write(f"{self.client.name}.ru", update))
        self.acknowledged = generation

    def generation_in(self, facts: set[str]) -> int:
        """Returns the generation that these lines of N-Quads hold. Fails unless they hold all of it, and no other."""
        end = f" {self.iri} ."
        found = {fact.removesuffix(end) for fact in facts if fact.endswith(end)}
        if not found:
            return 0
        generation = int(min(found).split('"')[1].split()[0])
        is_whole = found == set(triples(generation))
        expect(is_whole, f"the {len(found)} facts of {self.iri} are not the {FACTS} of generation {generation}")
        return generation
