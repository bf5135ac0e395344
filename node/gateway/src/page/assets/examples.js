// Queries to begin with. They assume no vocabulary.

export const EXAMPLES = {
  "Some facts": `SELECT ?subject ?predicate ?object
WHERE {
  ?subject ?predicate ?object .
}
LIMIT 100`,

  "Classes by size": `# Counts within the first 100,000 facts. Try the chart.
SELECT ?class (COUNT(*) AS ?resources)
WHERE {
  { SELECT ?class { ?resource a ?class } LIMIT 100000 }
}
GROUP BY ?class
ORDER BY DESC(?resources)`,

  "Predicates by use": `# Counts within the first 100,000 facts.
SELECT ?predicate (COUNT(*) AS ?facts)
WHERE {
  { SELECT ?predicate { ?s ?predicate ?o } LIMIT 100000 }
}
GROUP BY ?predicate
ORDER BY DESC(?facts)`,

  "Links between resources": `# Try the graph.
CONSTRUCT { ?from ?link ?to }
WHERE {
  ?from ?link ?to .
  FILTER (isIRI(?to))
}
LIMIT 40`,

  "Insert a fact": `PREFIX rdfs: <http://www.w3.org/2000/01/rdf-schema#>
INSERT DATA {
  <https://example.org/hello> rdfs:label "Hello, Beam"@en .
}`,
};
