#!/usr/bin/env bash
# Builds the files of a release for the processor of this machine: an archive, the Debian package, a wheel, and their checksums.
# Needs cargo, dpkg-dev, and Python with venv. SOURCE_DATE_EPOCH sets the time of the files; by default that of the last commit.
set -euo pipefail
export LC_ALL=C
umask 022
repository=$(realpath "$(dirname "$0")/..")
usage="usage: $0 [--program FILE] OUTPUT_DIR

Builds an archive, the Debian package, a wheel and SHA256SUMS into OUTPUT_DIR, which must be new or empty.

  --program FILE   Package this build of the checkout, instead of compiling one with the profile dist"

main() {
    read_arguments "$@"
    check_tools
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    mkdir "$work/release"
    cd "$repository"
    # A source archive has no git to ask.
    SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
    export SOURCE_DATE_EPOCH

    install_wheel_tools
    [[ -n $program ]] || compile
    inspect_program
    deploy/notices.sh >"$work/third-party-notices"

    build_archive
    deploy/debian/build.sh "$work/beam" "$work/release" >/dev/null
    build_wheel

    # Only a whole release reaches the output directory.
    (cd "$work/release" && sha256sum -- * >../SHA256SUMS)
    mv "$work"/release/* "$work/SHA256SUMS" "$output"
    printf '%s\n' "$output"/*
    echo "Beam $version runs on Linux for $processor with glibc $glibc or newer." >&2
}

fail() {
    echo "error: $*" >&2
    exit 1
}

read_arguments() {
    program=
    if [[ ${1:-} == --help || ${1:-} == -h ]]; then
        echo "$usage"
        exit
    elif [[ $# -eq 3 && $1 == --program ]]; then
        [[ -f $2 && -x $2 ]] || fail "$2 is not a program"
        program=$(realpath -- "$2")
        shift 2
    fi
    if [[ $# -ne 1 || -z $1 || $1 == -* ]]; then
        echo "$usage" >&2
        exit 2
    fi
    mkdir -p "$1"
    output=$(realpath "$1")
    [[ -w $output ]] || fail "$output is not writable"
    [[ -z $(ls -A "$output") ]] || fail "$output is not empty: name a new directory, so that two releases are not mixed"
}

check_tools() {
    local tool
    command -v cargo >/dev/null || fail "cargo is not installed. It is needed with --program, too, to list the licenses of the libraries."
    for tool in dpkg-shlibdeps strip readelf python3; do
        command -v $tool >/dev/null || fail "$tool is not installed. On Debian: apt-get install dpkg-dev python3-venv"
    done
}

install_wheel_tools() {
    python3 -m venv "$work/python" || fail "Python's module venv is not installed. On Debian: apt-get install python3-venv"
    "$work/python/bin/pip" install --quiet --disable-pip-version-check --only-binary :all: hatchling==1.33.0 wheel==0.48.0
}

compile() {
    program=$(cargo build --profile dist --locked --package beam-node --bin beam --message-format json-render-diagnostics |
        python3 -c 'import json, sys; print(*filter(None, (json.loads(line).get("executable") for line in sys.stdin)))')
}

# Sets `version`, `processor` and `glibc`, and leaves the program as it is packaged in $work/beam.
inspect_program() {
    local reported library
    version=$(cargo pkgid --locked --package beam-node | sed 's/.*[#@]//')
    reported=$("$program" --version) || fail "$program does not run on this machine"
    [[ $reported == "beam $version" ]] ||
        fail "$program is \"${reported%%$'\n'*}\", but the manual and the licenses of this checkout are those of beam $version"
    # The symbols stay, for backtraces.
    strip --strip-debug -o "$work/beam" "$program"

    processor=$(uname -m)
    glibc=$(readelf --version-info "$work/beam" | sed -n 's/.*Name: GLIBC_\([0-9]*\.[0-9]*\).*/\1/p' | sort -V | tail -n 1)
    [[ -n $glibc ]] || fail "$program does not use glibc, which the Debian package and the wheel are made for"
    # The tag manylinux (PEP 600) promises that a wheel needs only what every distribution with that glibc has.
    for library in $(readelf --dynamic "$work/beam" | sed -n 's/.*(NEEDED).*\[\(.*\)\]/\1/p'); do
        [[ $library =~ ^(lib(c|m|dl|rt|pthread|gcc_s)|ld-linux[-a-z0-9]*)\.so ]] ||
            fail "$program needs $library, which not every system has"
    done
}

build_archive() {
    local name=beam-$version-linux-$processor
    local root=$work/$name
    deploy/install.sh "$work/beam" "$root"
    install -D -m 644 -t "$root/share/doc/beam" LICENSE CHANGELOG.md "$work/third-party-notices"
    cp -r --no-preserve=mode docs "$root/share/doc/beam"
    mkdir "$root/share/beam"
    cp -r --no-preserve=mode deploy/{compose,helm,monitoring,systemd} "$root/share/beam"
    tar --create --directory "$work" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" "$name" |
        gzip -n >"$work/release/$name.tar.gz"
}

build_wheel() (
    cp -r --no-preserve=mode client/python "$work/wheel"
    install -m 644 LICENSE "$work/third-party-notices" "$work/wheel"
    install -m 755 "$work/beam" "$work/wheel"
    cd "$work/wheel"
    BEAM_VERSION=$version "$work/python/bin/hatchling" build --target wheel &>log || fail "cannot build the wheel: $(<log)"
    "$work/python/bin/wheel" tags --remove --platform-tag "manylinux_${glibc/./_}_$processor" dist/*.whl >/dev/null
    mv dist/*.whl "$work/release"
)

main "$@"
