#!/usr/bin/env bash
source "$(dirname "$0")/lib.sh"
needs curl gzip

snippet applications/clients.md curl >example.sh
prints '^s.urn:io.urn:moon$' bash -e example.sh

call() { curl -sS --fail-with-body --user "beam:$BEAM_TOKEN" "$@"; }
sparql=$BEAM_URL/sparql graph="$BEAM_URL/store?graph=urn:curl" sample=$repository/node/program/cli/src/demo/sample.ttl
query='SELECT ?s { ?s ?p "Österreich"@de }'
prints '"value": ?"[^"]*/Austria"' call "$sparql" --get --data-urlencode "query=$query"
prints '/Austria</uri>' call "$sparql" -H 'Content-Type: application/sparql-query' -d "$query" -H 'Accept: application/sparql-results+xml'

# A compressed upload comes back as the same triples.
gzip <"$sample" | call "$graph" -T - -H 'Content-Type: text/turtle' -H 'Content-Encoding: gzip'
call "$graph" --compressed -H 'Accept: application/n-triples' | sort >uploaded.nt
call "$BEAM_URL/store?default" -H 'Accept: application/n-triples' | sort | cmp - uploaded.nt
call "$graph" -X DELETE
refuses 'error: 404' call "$graph"
call "$graph" -F "file=@$sample;type=text/turtle"
prints Österreich call "$graph"
call "$graph" -X DELETE

refuses 'did you mean LIMIT' call "$sparql" --data-urlencode "query=$query LIMT 1"
BEAM_TOKEN=wrong refuses 'error: 401' call "$sparql" --data-urlencode "query=$query"
