#!/usr/bin/env bash
# Prints the copyright notices and licenses of the libraries in the program beam. Their licenses require that in every copy of it.
# It reads the sources that cargo has unpacked to build the program.
set -euo pipefail
shopt -s nullglob nocaseglob
export LC_ALL=C
cd "$(dirname "$0")/.."

libraries=$(cargo tree --locked --package beam-node --edges normal,no-proc-macro --prefix none --format '{p} {l}' |
    sed '/^beam-/d; s/ (\*)$//' | sort -u)
declare -A printed

echo "Beam includes the following libraries. Each text is printed once."
while read -r name version license; do
    version=${version#v}
    printf '\n======== %s %s (%s)\n' "$name" "$version" "$license"
    sources=("${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/"$name-$version"/)
    [[ ${#sources[@]} -gt 0 ]] || { echo "the source of $name $version is missing: build beam first" >&2; exit 1; }
    has_license=
    for file in "${sources[0]}"{,*/,*/*/,*/*/*/}{licen[cs]e,copying,copyright,notice}*; do
        [[ -f $file && -s $file && $file != *.rs ]] || continue
        has_license=yes
        IFS= read -r -d '' text <"$file" || true
        title=${file#"${sources[0]}"}
        if [[ -n ${printed["$text"]:-} ]]; then
            echo "-------- $title: as ${printed["$text"]}"
        else
            printed["$text"]="$title of $name $version"
            printf -- '-------- %s\n%s\n' "$title" "$text"
        fi
    done
    if [[ -z $has_license ]]; then
        echo "Its package has no license file. Its authors and its source:"
        sed -En '/^authors = \[$/,/^\]/p; /^(authors = \[.+\]|repository = .*)$/p' "${sources[0]}Cargo.toml"
    fi
done <<<"$libraries"

printf '\n======== world-atlas 2.0.2 (ISC), the base map of the web page\n'
sed -En '/^\/\/ Made with Natural Earth/,/^$/ s|^// ?||p' node/roles/gateway/src/page/assets/world.js

for library in codemirror dagre; do
    printf '\n======== %s.js (MIT), a library of the web page\n' "$library"
    sed -En '3,/^$/ s|^// ?||p' "node/roles/gateway/src/page/assets/$library.js"
done

printf '\n======== schema.org 30.0 (CC-BY-SA-3.0), the terms of the built-in JSON-LD context\n'
sed -En 's/^# //p' node/base/rdf/src/read/jsonld/schema_org.txt

printf '\n======== EPSG Geodetic Parameter Dataset (EPSG Terms of Use), the parameters of national grids\n'
sed -n '1s/^# Written by grids.py. //p' node/query/geo/src/system/grids.txt
