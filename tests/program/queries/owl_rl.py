"""Prints the closure under OWL 2 RL of each Turtle document in its arguments, with an empty line between two."""

import sys
from itertools import product

from owlrl import DeductiveClosure, OWLRL_Semantics  # type: ignore[import-not-found]
from rdflib import OWL, RDF, BNode, Graph  # type: ignore[import-not-found]


def closure(turtle: str) -> str:
    """Returns the triples between names that begin with `x:`."""
    graph = Graph().parse(data=turtle, format="turtle")

    # The rules scm-svf1 and scm-svf2 each widen one part of a restriction. Widening both needs a restriction in between.
    restrictions = list(graph.subject_objects(OWL.someValuesFrom))
    properties = {name for node, _ in restrictions for name in graph.objects(node, OWL.onProperty)}
    for name, filler in product(properties, {filler for _, filler in restrictions}):
        between = BNode()
        graph.add((between, OWL.onProperty, name))
        graph.add((between, OWL.someValuesFrom, filler))

    DeductiveClosure(OWLRL_Semantics).expand(graph)
    while add_self_restrictions(graph):
        DeductiveClosure(OWLRL_Semantics).expand(graph)
    named = [(s, p, o) for s, p, o in graph if str(s).startswith("x:") and str(o).startswith("x:") and p != OWL.sameAs]
    return "\n".join(f"<{s}> <{p}> <{o}> ." for s, p, o in named)


def add_self_restrictions(graph: Graph) -> bool:
    """Applies owl:hasSelf, which OWL 2 RL lacks. Returns whether that has added a triple."""
    size = len(graph)
    for restriction in list(graph.subjects(OWL.hasSelf)):
        for name in list(graph.objects(restriction, OWL.onProperty)):
            linked = {s for s, o in graph.subject_objects(name) if s == o}
            for node in linked | set(graph.subjects(RDF.type, restriction)):
                graph.add((node, name, node))
                graph.add((node, RDF.type, restriction))
    return len(graph) > size


print("\n\n".join(map(closure, sys.argv[1:])))
