#!/usr/bin/env bash
# Builds the Debian package of a binary that runs on this machine, and prints its path. Needs dpkg-dev and cargo, and no root.
# DEBFULLNAME and DEBEMAIL name the maintainer; DPKG_DEB_COMPRESSOR_TYPE chooses the compression.
set -euo pipefail
[[ $# -eq 2 ]] || { echo "usage: $0 BINARY OUTPUT_DIR" >&2; exit 2; }
umask 022
mkdir -p "$2"
binary=$(realpath -e "$1") output=$(realpath "$2")
cd "$(dirname "$0")/../.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/debian/beam
doc=$root/usr/share/doc/beam

# The symbols stay, for backtraces.
strip --strip-debug -o "$work/beam" "$binary"
deploy/install.sh "$work/beam" "$root/usr"
install -D -m 644 -t "$root/usr/lib/systemd/system" deploy/systemd/*.service deploy/systemd/*.timer
install -D -m 644 -t "$root/etc/beam" deploy/systemd/*.env
install -D -m 644 -t "$root/usr/lib/sysctl.d" deploy/systemd/30-beam.conf
install -D -m 644 -t "$root/usr/share/beam" deploy/monitoring/{alerts.yml,dashboard.json}
install -D -m 644 -t "$doc" deploy/debian/copyright
cp -r --no-preserve=mode docs/. "$doc"
deploy/notices.sh | gzip -9n >"$doc/third-party-notices.gz"
gzip -9n <CHANGELOG.md >"$doc/NEWS.gz"
install -D -m 755 -t "$root/DEBIAN" deploy/debian/{postinst,prerm,postrm}
maintainer="${DEBFULLNAME:-Local build} <${DEBEMAIL:-build@beam.invalid}>"
echo "Maintainer: $maintainer" | cat - deploy/debian/control >"$work/debian/control"

cd "$work"
# In Debian, a tilde sorts a pre-release before its release.
version=$(./beam --version | cut -d ' ' -f 2 | tr - '~')
cat >debian/changelog <<END
beam ($version) unstable; urgency=medium

  * The changes are listed in NEWS.gz.

 -- $maintainer  $(date -uRd "@${SOURCE_DATE_EPOCH:-$EPOCHSECONDS}")
END
gzip -9n <debian/changelog >"$doc/changelog.gz"
find "$root/etc" -type f -printf '/etc/%P\n' | sort >"$root/DEBIAN/conffiles"
(cd "$root" && find usr -type f -exec md5sum {} + | sort -k 2 >DEBIAN/md5sums)
# A compiler that is not Debian's may have its own libgcc, which belongs to no package.
dpkg-shlibdeps -l"/usr/lib/$(dpkg-architecture --query DEB_HOST_MULTIARCH)" "$root/usr/bin/beam"
dpkg-gencontrol -P"$root"
package=$output/beam_${version}_$(dpkg --print-architecture).deb
dpkg-deb --root-owner-group --build "$root" "$package" >/dev/null
echo "$package"
