#!/usr/bin/env bash
# Builds the image of $BEAM, and runs a node as docs/deploy/containers.md does, with a network and an image store of its own.
# BEAM_ROOTFS, the absolute path of a Debian root directory, replaces the base image of the registry.
source "$(dirname "$0")/lib.sh"
needs podman runc ip nsenter
[[ $EUID -eq 0 ]] || skip "it needs root"

# By default podman raises the limits of a container, which needs CAP_SYS_RESOURCE. Here they stay within those of podman itself,
# which lowers its limit of processes to pid_max. Unlike crun, runc supports machines that mix both versions of cgroups.
files=$(ulimit -Hn) processes=$({ ulimit -Hu; cat /proc/sys/kernel/pid_max; } | grep -v unlimited | sort -n | sed -n 1p)
export CONTAINERS_CONF=$work/containers.conf
cat >"$CONTAINERS_CONF" <<END
[containers]
cgroups = "no-conmon"
default_ulimits = ["nofile=$files:$files", "nproc=$processes:$processes"]
[engine]
cgroup_manager = "cgroupfs"
runtime = "runc"
END

network=beam-container-$$
engine=("$(command -v podman)" --root "$work/store" --runroot "$work/run")
podman() {
    # With a relative parent, a container stays within the cgroups of this process, and leaves none behind.
    [[ $1 != run ]] || set -- run --cgroup-parent . "${@:2}"
    nsenter --net="/run/netns/$network" "${engine[@]}" "$@"
}
clean_up() {
    podman rm --all --force >/dev/null
    while umount --quiet --lazy "$work/store/overlay"; do :; done
    ip netns delete "$network"
}
ip netns add "$network"
ip -n "$network" link set lo up

base=()
if [[ -n ${BEAM_ROOTFS:-} ]]; then
    tar -C "$BEAM_ROOTFS" -c . | podman import --quiet - base
    base=(--build-arg BASE=base --pull=never)
fi
install -D "$BEAM" context/target/release/beam
cp -r "$repository"/{deploy,.dockerignore} context
"${engine[@]}" build --network none -f context/deploy/Containerfile -t beam --build-arg SOURCE=given "${base[@]}" context

mkdir config
cat >config/topology.toml <<END
cluster = "beam"
zone = "beam.test"
dns.servers = ["127.0.0.1:53"]
datacenter = [{ name = "va" }]
node = [{ name = "va-1", datacenter = "va", roles = ["log", "view", "api"], address = "127.0.0.1:7101" }]
END
(cd config && "$BEAM" cert ca && "$BEAM" cert node && "$BEAM" cert client --role admin admin && rm certs/ca.key)
start=$(snippet deploy/containers.md "Run a node")

eval "$start"
eventually podman exec va-1 beam update 'INSERT DATA { <urn:a> <urn:p> "kept" }'
prints '^10001$' podman exec va-1 id -u
podman cp va-1:/usr/share share
has_manuals_and_completions share
podman stop va-1
prints '^0$' podman inspect --type container --format '{{.State.ExitCode}}' va-1

podman rm va-1
eval "$start"
eventually prints kept podman exec va-1 beam query 'SELECT ?o { <urn:a> <urn:p> ?o }'
echo "The image works, and its data outlives a container."
