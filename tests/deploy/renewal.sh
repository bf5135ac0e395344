#!/usr/bin/env bash
# renewal.sh [SECONDS]: runs three datacenters, two gateways and a backup writer with certificates of that lifetime, under load.
# Two machines renew them with `beam cert renew --publish`, and every process restarts after its own files have expired.
# It fails after a failed call. Processes listen on loopback, on the six ports from $BEAM_PORT.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
needs curl
lifetime=${1:-120} port=${BEAM_PORT:-27810}
nodes=(va-1 or-1 ie-1) gateways=(gateway-1 gateway-2)
declare -A pids
clean_up() { kill "${pids[@]}" 2>/dev/null && wait; }

printf 'cluster = "beam"\n[verdicts]\nslots_log2 = 14\n' >topology.toml
for i in 0 1 2; do
    printf '[[datacenter]]\nname = "%s"\n' "${nodes[i]%-1}"
    printf '[[node]]\nname = "%s"\ndatacenter = "%s"\n' "${nodes[i]}" "${nodes[i]%-1}"
    printf 'roles = ["log", "view", "api"]\naddress = "127.0.0.1:%s"\n' $((port + i))
done >>topology.toml

{
    "$BEAM" cert ca
    "$BEAM" cert node --lifetime "${lifetime}s"
    for name in "${gateways[@]}"; do "$BEAM" cert client --role writer --lifetime "${lifetime}s" "$name"; done
    "$BEAM" cert client --role admin --lifetime "${lifetime}s" backup
    "$BEAM" cert client --role admin admin
} &>/dev/null
mkdir second copied
cp certs/*.pem certs/ca.key second
cp certs/* copied
rm copied/ca.key
sha256sum copied/* >copied.sums
issued=$SECONDS

url() { echo "http://127.0.0.1:$((port + 3 + ${1#gateway-}))"; }

start() { # NAME
    local client=(--certs copied --client "$1" --state "state/$1")
    case $1 in
        gateway-*) "$BEAM" http --listen "$(url "$1" | cut -d/ -f3)" "${client[@]}" &>>"$1.log" & ;;
        backup) "$BEAM" backup "file://$work/bucket" --follow "${client[@]}" &>>"$1.log" & ;;
        *) "$BEAM" node --name "$1" --data "state/$1" --certs copied &>>"$1.log" & ;;
    esac
    pids[$1]=$!
}

stop() { # NAME
    kill "${pids[$1]}" || fail "$1 has ended: $(tail -5 "$1.log")"
    wait "${pids[$1]}" || true
    unset "pids[$1]"
}

call() { curl --silent --show-error --fail-with-body --noproxy '*' "$(url "$1")/sparql" "${@:2}"; }

await_cluster() {
    local name
    for name in "${nodes[@]}"; do
        eventually "$BEAM" query --datacenter "${name%-1}" 'ASK {}'
    done
    for name in "${gateways[@]}"; do eventually call "$name" --data-urlencode 'query=ASK {}'; done
}

# Writes and reads through the gateway that the file `gateway` names, until it is deleted.
load() {
    local gateway i=0
    while gateway=$(cat gateway 2>/dev/null); do
        call "$gateway" --data-urlencode "update=INSERT DATA { <urn:a> <urn:p> $((++i)) }" >/dev/null || echo "write $i"
        call "$gateway" --data-urlencode "query=ASK { <urn:a> <urn:p> $i }" | grep -q true || echo "read $i"
        echo "$i" >written
        sleep 0.05
    done &>failures
}

use() { # GATEWAY
    echo "$1" >gateway.new
    mv gateway.new gateway
    sleep 5
}

renew() {
    while :; do
        for machine in certs second; do
            "$BEAM" cert renew --publish --certs "$machine" &>>renew.log || echo "$machine failed" >>renew.failures
            sleep $((lifetime / 12))
        done
    done
}

for name in "${nodes[@]}" "${gateways[@]}" backup; do start "$name"; done
await_cluster
echo gateway-1 >gateway
load &
pids[load]=$!

echo "A node is down while its certificate is renewed"
stop ie-1
"$BEAM" cert renew --publish ie-1
start ie-1
eventually test -s state/ie-1/ie-1.renewed
renew &
pids[renew]=$!

echo "The copied certificates expire"
while ((SECONDS <= issued + lifetime)); do sleep 1; done
prints 'va-1.pem.*expired' "$BEAM" cert show --certs copied
for name in "${nodes[@]}" backup gateway-2; do
    echo "$name restarts"
    stop "$name"
    start "$name"
    sleep 5
    await_cluster
done
use gateway-2
echo "gateway-1 restarts"
stop gateway-1
start gateway-1
await_cluster
use gateway-1

echo "The first renewals expire"
while ((SECONDS <= issued + 5 * lifetime / 2)); do sleep 1; done
rm gateway
wait "${pids[load]}"
unset 'pids[load]'

[[ ! -s failures ]] || fail "calls have failed: $(cat failures)"
[[ ! -s renew.failures ]] || fail "a renewal has failed: $(cat renew.log)"
for name in "${!pids[@]}"; do kill -0 "${pids[$name]}" || fail "$name has ended: $(tail -5 "$name.log")"; done
prints "^n.$(cat written)$" "$BEAM" query --format csv 'SELECT (COUNT(*) AS ?n) { <urn:a> ?p ?o }'
"$BEAM" update --archived 'INSERT DATA { <urn:b> <urn:p> 1 }'
sha256sum --check --quiet copied.sums
echo "$(cat written) writes and as many reads, and none failed"
