#!/usr/bin/env bash
# Builds the Debian package of $BEAM, unpacks it and runs its program. three-machines.sh installs it.
source "$(dirname "$0")/lib.sh"
needs dpkg-deb dpkg-shlibdeps strip cargo

package=$(DPKG_DEB_COMPRESSOR_TYPE=none "$repository/deploy/debian/build.sh" "$BEAM" .)
dpkg-deb --raw-extract "$package" root
prints "^beam $(dpkg-deb --field "$package" Version | tr '~' -)$" root/usr/bin/beam --version
prints 'libc6 \(>= ' dpkg-deb --field "$package" Depends
prints '^/etc/beam/beam.env$' cat root/DEBIAN/conffiles
dpkg-deb --contents "$package" | prints '^$' sed '\|^.rw.r-.r-. root/root |d'
(cd root && md5sum --check --quiet DEBIAN/md5sums)
for script in postinst prerm postrm; do sh -n "root/DEBIAN/$script"; done
has_manuals_and_completions root/usr/share
for page in $(grep -rhoE '/usr/share/doc/beam/\S+\.md' root/DEBIAN root/usr/lib/systemd); do
    [[ -f root$page ]] || fail "the package names $page, and lacks it"
done
prints 'hyper [0-9.]+ \(MIT\)' zcat root/usr/share/doc/beam/third-party-notices.gz
prints 'Copyright .* Sean McArthur' zcat root/usr/share/doc/beam/third-party-notices.gz

for unit in root/usr/lib/systemd/system/beam-{node@,http}.service; do
    sed -i "s|=/usr/bin/|=$work/root/usr/bin/|" "$unit"
    # The program accepts the arguments of the unit, and gets as far as its topology.
    command=$(sed -n 's/%i/a/g; s/^ExecStart=//p' "$unit")
    refuses missing.toml env -i BEAM_TOPOLOGY=missing.toml sh -c "$command"
done

prune=root/usr/lib/systemd/system/beam-prune
sed -i "s|=/usr/bin/|=$work/root/usr/bin/|" "$prune.service"
command=$(sed -n 's/^ExecStart=//p' "$prune.service")
refuses no-backup env -i BEAM_BACKUP_URL=no-backup BEAM_BACKUP_KEEP=35d sh -c "$command"

renew=root/usr/lib/systemd/system/beam-renew
sed -i "s|=/usr/bin/|=$work/root/usr/bin/|" "$renew.service"
refuses no-authority env -i BEAM_CERTS=no-authority sh -c "$(sed -n 's/^ExecStart=//p' "$renew.service")"

needs systemd-analyze
systemd-analyze verify --man=no root/usr/lib/systemd/system/beam-{node@,http}.service {"$prune","$renew"}.{service,timer}
