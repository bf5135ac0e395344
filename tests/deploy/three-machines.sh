#!/usr/bin/env bash
# Runs the commands of docs/deploy/deploy.md with the package of $BEAM. Three machines and a workstation boot systemd in containers, on a
# network without a route to any other. BEAM_ROOTFS, an absolute path, keeps their Debian root directory between runs.
source "$(dirname "$0")/lib.sh"
needs debootstrap systemd-nspawn dpkg-shlibdeps ip nsenter pgrep
[[ $EUID -eq 0 ]] || skip "it needs root"

machines=(va or ie workstation) network=beam-$$ rootfs=${BEAM_ROOTFS:-$work/rootfs}
declare -A supervisors

# The cgroups of this process in the hierarchies that systemd uses. Each machine gets its own below them.
cgroups() {
    findmnt -nfo TARGET -t cgroup2 | sed "s|\$|$(sed -n 's/^0:://p' /proc/$$/cgroup)|"
    sed -n 's|.*:name=systemd:|/sys/fs/cgroup/systemd|p' /proc/$$/cgroup
}

init_of() { pgrep -P "${supervisors[$1]}" -x systemd; }

on() { # MACHINE COMMAND...
    nsenter --target "$(init_of "$1")" --all env -i -C /root HOME=/root PATH=/usr/sbin:/usr/bin "${@:2}"
}

power_on() {
    (
        for cgroup in $(cgroups); do
            mkdir -p "$cgroup/$network-$1"
            echo $BASHPID >"$cgroup/$network-$1/cgroup.procs"
        done
        exec systemd-nspawn --boot --directory "$1" --machine "$network-$1" --register=no --keep-unit \
            --network-namespace-path "/run/netns/$network-$1" --resolv-conf=off --link-journal=no --console=read-only
    ) &>"$1.console" &
    supervisors[$1]=$!
    eventually on "$1" systemctl is-active ssh
}

power_off() {
    kill -KILL "$(init_of "$1")"
    wait "${supervisors[$1]}" || true
    unset "supervisors[$1]"
    for cgroup in $(cgroups); do find "$cgroup/$network-$1" -type d -delete; done
}

clean_up() {
    local status=$?
    for machine in "${!supervisors[@]}"; do
        ((status == 0)) || on "$machine" journalctl --no-pager -n 20 -u 'beam-*' || tail "$machine.console"
        power_off "$machine"
    done
    for name in "${machines[@]}" switch; do ip netns delete "$network-$name"; done
}

# Runs commands on the workstation, with the variables and functions of earlier ones.
operator() {
    on workstation timeout 300 bash -ec "source ./.session
$1
{ declare -f; declare -p ip \${BEAM_CERTS+BEAM_CERTS}; } >.session"
}

follow() { # HEADING [PAGE]
    echo "== $1"
    local commands
    commands=$(snippet "${2:-deploy/deploy.md}" "$1")
    operator "$commands"
}

is_healthy() { prints '"health": *"healthy"' operator 'beam status --output json'; }
has_both_writes() { prints 'before.during$' operator "sparql $1 'query=SELECT ?o { ?s ?p ?o } ORDER BY ?o'"; }

[[ -d $rootfs ]] || debootstrap --variant=minbase \
    --include=systemd,systemd-sysv,dbus,openssh-server,openssh-client,curl,openssl,ca-certificates "${BEAM_SUITE:-bookworm}" "$rootfs"
ip netns add "$network-switch"
ip -n "$network-switch" link add name switch up type bridge
for index in "${!machines[@]}"; do
    machine=${machines[index]}
    ip netns add "$network-$machine"
    ip -n "$network-switch" link add name "$machine" up master switch type veth peer name eth0 netns "$network-$machine"
    ip -n "$network-$machine" address add "192.0.2.$((index + 1))/24" dev eth0
    ip -n "$network-$machine" link set eth0 up
    ip -n "$network-$machine" link set lo up
    cp -a "$rootfs" "$machine"
    echo "$machine" >"$machine/etc/hostname"
    echo "nameserver 127.0.0.1" >"$machine/etc/resolv.conf"
    power_on "$machine"
done
on workstation sh -ec 'mkdir -p .ssh; ssh-keygen -q -t ed25519 -N "" -f .ssh/id_ed25519; touch .session'
echo "192.0.2.* $(<va/etc/ssh/ssh_host_ed25519_key.pub)" >workstation/root/.ssh/known_hosts
for machine in va or ie; do install -D -m 600 workstation/root/.ssh/id_ed25519.pub $machine/root/.ssh/authorized_keys; done
DPKG_DEB_COMPRESSOR_TYPE=none "$repository/deploy/debian/build.sh" "$BEAM" workstation/root
on workstation sh -c 'dpkg -i beam_*.deb'

follow "1. Install the package"
follow "2. Describe the cluster"
prints '^$' operator 'beam topology check 2>&1 >/dev/null'
follow "3. Make certificates"
follow "4. Start the nodes"
eventually is_healthy
follow "5. Start the gateways"
refuses 401 on workstation curl -sSf --cacert https.pem https://192.0.2.1:7443/sparql
prints '^ok$' on workstation curl -sSf --cacert https.pem https://192.0.2.1:7443/health
refuses 'Permission denied' on va runuser -u beam-http cat /etc/beam/certs/va-1.key
refuses 'Permission denied' on va runuser -u beam cat /etc/beam/http/https.key

echo "== The watchdog restarts what hangs, and nothing else"
on or systemctl kill --signal STOP beam-node@or-1 beam-http
for unit in beam-node@or-1 beam-http; do
    eventually prints 'Watchdog timeout.*Started' on or journalctl -u $unit
    on or systemd-analyze security --threshold 20 $unit | tail -n 1
done
for unit in beam-node@ie-{log,1,2} beam-http; do prints '^0$' on ie systemctl show -P NRestarts "$unit"; done
eventually is_healthy

operator 'beam log lead va-log'
power_off va
follow "6. Lose a machine"
has_both_writes ie
refuses 'va-1' operator 'beam status'
power_on va
follow "7. Bring it back"
eventually has_both_writes va

follow "Renew certificates"
echo BEAM_LOG_FORMAT=json >>va/etc/beam/beam.env
echo BEAM_METRICS=192.0.2.1:9101 >va/etc/beam/node-va-1.env
follow "With the Debian package" operate/upgrade.md
has_both_writes or
prints '"message":"node va-1 listens' on va journalctl -u beam-node@va-1
prints 'beam_node_up[^ ]*"va-1"} 1' on workstation curl -sSf http://192.0.2.1:9101/metrics

echo "== A purge stops the services, and keeps the data"
on ie dpkg --purge beam
prints '^$' on ie systemctl list-units --no-legend --state active,failed 'beam-*'
on ie test -d /var/lib/beam/ie-log/log
echo "All commands work as written."
