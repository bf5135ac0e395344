#!/usr/bin/env bash
# Builds a release of $BEAM, and lets the archive, the Debian package and the wheel each serve a file from an empty folder, without Rust.
# BEAM_ROOTFS, the absolute path of a Debian root directory, makes it install them in a copy of that system, as root.
# Otherwise it unpacks them here, and runs them with an empty environment and only the program on PATH.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
needs cargo curl dpkg-shlibdeps python3

server=
clean_up() { [[ -z $server ]] || kill -KILL "$server"; }

python=$(python3 -c 'import os, sys; print(os.path.realpath(sys.executable))')

# The user's machine has its files in $home. Here, they are in $work/machine/$home or in $home itself.
if [[ -n ${BEAM_ROOTFS:-} ]]; then
    [[ $EUID -eq 0 ]] || skip "BEAM_ROOTFS needs root"
    cp -a "$BEAM_ROOTFS" machine
    # Debian's Python is too old for the wheel, so the machine gets a copy of this one.
    prefix=${python%/bin/*}
    mkdir -p "machine$prefix"
    cp -aT "$prefix" "machine$prefix"
    home=/home/user files=$work/machine/home/user system_path=:/usr/sbin:/usr/bin
    enter=(chroot "$work/machine")
else
    home=$work/user files=$work/user system_path=
    enter=()
fi
mkdir -p "$files"

# Sets `as_user` to the words that run a command in a folder of the user's machine, with the programs of a directory.
shell_in() { # FOLDER BIN_DIRECTORY
    mkdir -p "$files/$1"
    as_user=("${enter[@]}" env -i -C "$home/$1" "HOME=$home" "PATH=$2$system_path")
    refuses '^$' "${as_user[@]}" /bin/sh -c 'command -v cargo || command -v rustc || command -v cc'
}

serves_a_file() { # FOLDER BIN_DIRECTORY
    local port
    port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
    shell_in "$1" "$2"
    "${as_user[@]}" beam serve ../data.ttl --listen "127.0.0.1:$port" >"$1.log" 2>&1 &
    server=$!
    eventually prints 'Grüße' curl -sSf "http://127.0.0.1:$port/sparql" --data-urlencode 'query=SELECT ?o { <urn:a> <urn:says> ?o }'
    prints '<title>' curl -sSf -H 'Accept: text/html' "http://127.0.0.1:$port/"
    kill "$server"
    wait "$server" || fail "beam serve has failed: $(<"$1.log")"
    server=
    echo "The $1 serves a file."
}

has_notices() { # FILE
    prints 'hyper [0-9.]+ \(MIT\).*Copyright .* Sean McArthur' zcat --force "$1"
}

release=$repository/deploy/release.sh
refuses 'usage:' "$release"
refuses 'missing is not a program' "$release" --program missing refused
refuses 'is not empty' "$release" --program "$BEAM" "$work"

"$release" --program "$BEAM" "$files/the release"
echo '<urn:a> <urn:says> "Grüße" .' >"$files/data.ttl"
cd "$files/the release"
prints '^3$' grep -c ': OK$' <(sha256sum --check --strict SHA256SUMS)
archive=(beam-*-linux-*.tar.gz) package=(beam_*.deb) wheel=(beam_rdf-*-py3-none-manylinux_2_*.whl)
cd "$work"

mkdir "$files/.local"
tar -xzf "$files/the release/${archive[0]}" --strip-components 1 -C "$files/.local"
cmp "$repository/LICENSE" "$files/.local/share/doc/beam/LICENSE"
has_notices "$files/.local/share/doc/beam/third-party-notices"
prints '\.TH beam-serve ' zcat "$files/.local/share/man/man1/beam-serve.1.gz"
version=$("$BEAM" --version)
grep -qxF "appVersion: ${version#beam }" "$files/.local/share/beam/helm/beam/Chart.yaml" || fail "Chart.yaml is not that of $version"
serves_a_file archive "$home/.local/bin"

shell_in . "$home/venv/bin"
"${as_user[@]}" "$python" -m venv venv
"${as_user[@]}" pip install --quiet --disable-pip-version-check --no-index "the release/${wheel[0]}"
cmp "$repository/LICENSE" "$files"/venv/lib/*/site-packages/beam_rdf-*.dist-info/licenses/LICENSE
has_notices "$files"/venv/lib/*/site-packages/beam_rdf-*.dist-info/licenses/third-party-notices
prints '^beam [0-9]' "${as_user[@]}" python -m beam_rdf --version
prints '/venv/bin/beam$' "${as_user[@]}" python -c 'import beam_rdf; print(beam_rdf.program())'
prints '^True$' "${as_user[@]}" python -c 'import beam_rdf; print(bool(beam_rdf.serve().query("ASK {}")))'
serves_a_file wheel "$home/venv/bin"
rm "$files/venv/bin/beam"
refuses 'install its wheel again' "${as_user[@]}" python -m beam_rdf --version

if [[ -n ${BEAM_ROOTFS:-} ]]; then
    "${as_user[@]}" dpkg --install "$home/the release/${package[0]}"
    unpacked=$work/machine bin=/usr/bin
else
    unpacked=$files/root bin=$home/root/usr/bin
    dpkg-deb --extract "$files/the release/${package[0]}" "$unpacked"
fi
prints 'Apache License' cat "$unpacked/usr/share/doc/beam/copyright"
has_notices "$unpacked/usr/share/doc/beam/third-party-notices.gz"
serves_a_file package "$bin"
