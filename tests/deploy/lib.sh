# shellcheck shell=bash
# Shared by the tests of deployments and clients. A test runs in the temporary directory $work, and may redefine `clean_up`.
set -eEuo pipefail

repository=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
BEAM=${BEAM:-$repository/target/release/beam}
[[ $BEAM == /* ]] || BEAM=$PWD/$BEAM
work=$(mktemp -d)
clean_up() { :; }
trap 'clean_up || true; rm -rf "$work"' EXIT
trap 'echo "FAILED: ${BASH_SOURCE[0]}:$LINENO: $BASH_COMMAND" >&2' ERR
cd "$work"

skip() {
    echo "$1"
    exit 77
}

fail() {
    echo "FAILED: $1" >&2
    exit 1
}

needs() { # PROGRAM...
    local program
    for program; do command -v "$program" >/dev/null || skip "$program is not installed"; done
}

# Checks that a command succeeds, and that its output matches an extended regular expression.
prints() { # PATTERN COMMAND...
    local output
    output=$("${@:2}" | tr -d '\r') || fail "${*:2}: $output"
    [[ $output =~ $1 ]] || fail "${*:2}: expected $1 in: $output"
}

# The same for a command that must fail, with its stderr.
refuses() { # PATTERN COMMAND...
    local output
    if output=$("${@:2}" 2>&1); then fail "${*:2} succeeded: $output"; fi
    [[ $output =~ $1 ]] || fail "${*:2}: expected $1 in: $output"
}

eventually() { # COMMAND...
    local output deadline=$((SECONDS + 120))
    until output=$("$@" 2>&1); do
        ((SECONDS < deadline)) || fail "timed out: $*: $output"
        sleep 1
    done
}

# Prints the fenced code below a heading of a page in docs/.
snippet() { # PAGE HEADING
    awk -v wanted="$2" '
        /^```/ { fenced = !fenced; next }
        !fenced && sub(/^#+ /, "") { heading = $0 }
        fenced && heading == wanted { print; found = 1 }
        END { exit !found }' "$repository/docs/$1" || fail "docs/$1 has no code below $2"
}

# Checks what deploy/install.sh has written.
has_manuals_and_completions() { # SHARE_DIRECTORY
    local page
    for page in beam beam-node beam-http beam-token-create; do prints "\.TH $page " zcat "$1/man/man1/$page.1.gz"; done
    # shellcheck disable=SC2016
    prints '^status$' bash -c '. "$0"; COMP_WORDS=(beam stat) COMP_CWORD=1; _beam beam stat beam; echo "${COMPREPLY[@]}"' \
        "$1/bash-completion/completions/beam"
    grep -q '^#compdef beam' "$1/zsh/vendor-completions/_beam"
    grep -q '^complete -c beam' "$1/fish/vendor_completions.d/beam.fish"
}
