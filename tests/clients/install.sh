#!/usr/bin/env bash
# Installs the clients into a directory, and prints the exports with which the tests find them.
set -euo pipefail
[[ $# -eq 1 ]] || { echo "usage: eval \"\$($0 DIR)\"" >&2; exit 2; }
here=$(cd "$(dirname "$0")" && pwd)
mkdir -p "$1/bin"
cd "$1"

if command -v python3 >/dev/null; then
    python3 -m venv python >&2
    python/bin/pip install --quiet --disable-pip-version-check 'rdflib[rdf4j]==7.6.*' 'SPARQLWrapper==2.*' 'duckdb==2.*' \
        'owlrl==7.*' 'pandas==3.*' 'pyarrow==27.*' 'mcp==2.4.1' 'shapely==2.*' 'pyproj==3.*' >&2
    printf 'export BEAM_PYTHON=%q\n' "$PWD/python/bin/python"
else
    echo "rdflib, SPARQLWrapper, DuckDB, owlrl, shapely and pyproj are not installed: they need python3" >&2
fi

if command -v npm >/dev/null; then
    # Comunica 5.4 runs no query if some parts of its parser have version 1.8 and others 1.3.
    cat >package.json <<'END'
{
  "overrides": {
    "@traqula/core": "<1.4",
    "@traqula/algebra-transformations-1-1": "<1.4",
    "@traqula/algebra-transformations-1-2": "<1.4"
  }
}
END
    # The date pins the versions of all packages.
    npm install --prefix . --before 2027-01-07 --no-audit --no-fund --ignore-scripts \
        @comunica/query-sparql@5 @zazuko/yasgui@4 graphdb@3.0.4 oidc-provider@9 eventsource@5 >&2
    printf 'export BEAM_NODE_MODULES=%q\n' "$PWD/node_modules"
else
    echo "Comunica, YASGUI and oidc-provider are not installed: they need npm" >&2
fi

if command -v mvn >/dev/null; then
    keycloak=26.7.3
    if [[ ! -d keycloak-$keycloak ]]; then
        mvn --quiet --batch-mode dependency:copy -Dartifact=org.keycloak:keycloak-quarkus-dist:$keycloak:tar.gz -DoutputDirectory=partial >&2
        tar -xzf partial/keycloak-quarkus-dist-$keycloak.tar.gz -C partial
        mv partial/keycloak-$keycloak .
        rm -r partial
    fi
    printf 'export BEAM_KEYCLOAK=%q\n' "$PWD/keycloak-$keycloak"

    for libraries in jena-6 rdf4j-5; do
        if ! cmp --silent "$here/$libraries.xml" $libraries/pom.xml; then
            rm -rf $libraries
            mvn --quiet --batch-mode --file "$here/$libraries.xml" dependency:copy-dependencies -DoutputDirectory="$PWD/$libraries" >&2
            cp "$here/$libraries.xml" $libraries/pom.xml
        fi
    done
    printf 'export BEAM_JENA_6=%q BEAM_RDF4J_5=%q\n' "$PWD/jena-6/*" "$PWD/rdf4j-5/*"
else
    echo "Keycloak, Jena 6 and RDF4J 5 are not installed: they need Maven" >&2
fi

# Debian has the classes of Jena's commands, but no scripts that start them.
if [[ -e /usr/share/java/jena-cmds.jar ]]; then
    jars=$(printf '/usr/share/java/%s.jar:' jena-{arq,base,cmds,core,iri,rdfconnection} commons-{cli,codec,compress,csv,io,lang3} \
        dexx.collection gson guava http{client,client-cache,core} jackson-{annotations,core,databind} jakarta.json-api \
        jcl-over-slf4j jsonld-java protobuf slf4j-{api,nop} thrift titanium-json-ld)
    # Its version 4.5.0-2 has moved the classes of Xerces without their messages, and does not start without them.
    unzip -qo /usr/share/java/jena-core.jar '*.properties' -d jena
    jars+=$PWD/jena/org/apache/jena/ext
    for command in rsparql rupdate; do
        printf '#!/bin/sh\nexec java -XX:TieredStopAtLevel=1 -cp %q arq.%s "$@"\n' "$jars" $command >bin/$command
        chmod +x bin/$command
    done
    printf '#!/bin/sh\nexec java -XX:TieredStopAtLevel=1 -cp %q "$@"\n' "$jars" >bin/java-with-jena
    chmod +x bin/java-with-jena
    printf 'export BEAM_JENA=%q\n' "$PWD/bin"
elif ! command -v rsparql >/dev/null; then
    echo "Jena is not installed: apt-get install libapache-jena-java default-jre-headless unzip, and run this again" >&2
fi
