#!/bin/sh
# Installs a binary with its man pages and completion scripts below PREFIX, such as /usr/local.
set -eu
[ $# -eq 2 ] || { echo "usage: $0 BINARY PREFIX" >&2; exit 2; }
umask 022
beam=$2/bin/beam share=$2/share

completions() { # SHELL FILE
    mkdir -p "$(dirname "$2")"
    "$beam" completions "$1" >"$2"
}

install -D -m 755 "$1" "$beam"
"$beam" man "$share/man/man1" >/dev/null
gzip -9nf "$share"/man/man1/beam.1 "$share"/man/man1/beam-*.1
completions bash "$share/bash-completion/completions/beam"
completions fish "$share/fish/vendor_completions.d/beam.fish"
# Debian's zsh looks for these two directories.
case $2 in
    */usr) completions zsh "$share/zsh/vendor-completions/_beam" ;;
    *) completions zsh "$share/zsh/site-functions/_beam" ;;
esac
