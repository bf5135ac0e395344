#!/usr/bin/env bash
# Gives real processes thin links, lost packets, too few files, a blocked stderr, small disks and little memory: drills.sh [DRILL...]
# Three datacenters are network namespaces without a route to any other. The times that it prints depend on the machine, so it fails
# only if a request takes several times as long as it should.
# shellcheck disable=SC2329 # The last line calls the drills.
if [[ $EUID -eq 0 && -z ${BEAM_DRILLS_APART:-} ]]; then BEAM_DRILLS_APART=1 exec unshare --mount --net "$0" "$@"; fi
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
needs curl ip tc prlimit python3
[[ $EUID -eq 0 ]] || skip "it needs root"

all_drills=(thin_links large_packets few_files blocked_stderr full_views refused_uploads little_memory)
datacenters=(va or ie)
declare -A ip=([va]=192.0.2.1 [or]=192.0.2.2 [ie]=192.0.2.3) pids=()
memory_group='' on_disk=
unset BEAM_TOPOLOGY BEAM_CERTS BEAM_URL

stop_all() {
    { ((${#pids[@]} == 0)) || kill -KILL "${pids[@]}" || true; wait; } 2>/dev/null
    pids=()
}

clean_up() {
    (($? == 0)) || tail -n 8 ./*.log
    stop_all
    findmnt -rno TARGET | grep "^$work/" | xargs -r umount --lazy
    [[ -z $memory_group ]] || rmdir "$memory_group"
    [[ -z $on_disk ]] || rm -rf "$on_disk"
}

make_network() {
    local dc
    mkdir -p /run/netns
    mount -t tmpfs drills /run/netns
    ip link set lo up
    ip link add name switch up type bridge
    for dc in "${datacenters[@]}"; do
        ip netns add "$dc"
        ip link add name "to-$dc" up master switch type veth peer name eth0 netns "$dc"
        ip -n "$dc" address add "${ip[$dc]}/24" dev eth0
        ip -n "$dc" link set eth0 up
        ip -n "$dc" link set lo up
    done
}

beam_in() { BEAM_LOG=error ip netns exec "$1" "$BEAM" "${@:2}" --datacenter "$1"; } # DATACENTER ARGUMENT...

start_node() { # NAME
    ip netns exec "${1%%-*}" "$BEAM" node --name "$1" --data "data/$1" 2>>"$1.log" &
    pids[$1]=$!
}

is_healthy() { prints '"health": *"healthy"' beam_in or status --output json; }
is_led_by() { prints "\"leader\": *\"$1\"" beam_in or log info --output json; } # PATTERN

start_cluster() {
    local dc node
    "$BEAM" topology init va="${ip[va]}" or="${ip[or]}" ie="${ip[ie]}" &>setup.log
    printf '[log]\npreferred = "va"\nsegment_mib = 1\n' >>topology.toml
    { "$BEAM" cert ca && "$BEAM" cert node && "$BEAM" cert client --role admin admin; } &>>setup.log
    for dc in "${datacenters[@]}"; do
        for node in log 1 2; do start_node "$dc-$node"; done
        ip netns exec "$dc" "$BEAM" http --datacenter "$dc" 2>"$dc-http.log" &
        pids[$dc-http]=$!
    done
    eventually is_healthy
    eventually is_led_by va-log
}

start_server() {
    (
        [[ -z $memory_group ]] || echo $BASHPID >"$memory_group/cgroup.procs"
        exec "$BEAM" serve &>serve.log
    ) &
    pids[serve]=$!
    eventually prints '^200$' status_of /health/write
}

# Prints N-Triples whose literals are random.
facts() { # NAME COUNT CHARACTERS
    head -c $(($2 * $3 * 3 / 4)) /dev/urandom | base64 -w "$3" | awk -v name="$1" '{ printf "<urn:%s:%d> <urn:p> \"%s\" .\n", name, NR, $0 }'
}

status_of() { curl -s -m 120 -o answer -w '%{http_code}' "http://127.0.0.1:7080$1" "${@:2}"; } # PATH OPTION OF curl...

# Appends the seconds of one small write and one read after another to a file.
small_requests() { # DATACENTER
    local request turn
    for turn in {1..3000}; do
        for request in "update=INSERT DATA { <urn:$1> <urn:turn> $turn }" 'query=ASK { <urn:va> ?p ?o }'; do
            ip netns exec "$1" curl -s -o /dev/null -w '%{time_total} %{http_code}\n' -m 60 http://127.0.0.1:7080/sparql --data-urlencode "$request"
        done
        [[ ! -e enough ]] || break
        sleep 0.1
    done >"requests-$1" || true
}

# Runs a command while clients in `or` and `ie` make small requests, all of which must succeed.
beside_small_requests() { # SECONDS COMMAND...
    local clients=() dc
    for dc in or ie; do
        small_requests $dc &
        clients+=($!)
    done
    "${@:2}"
    touch enough
    wait "${clients[@]}"
    rm enough
    sort -n requests-* | awk -v limit="$1" '
        { seconds[NR] = $1; failed += $2 >= 300 || $2 == 0 }
        END {
            printf "   %d small requests, %d failed, p99 %.2f s, slowest %.2f s\n", NR, failed, seconds[int(NR * 0.99)], seconds[NR]
            exit failed > 0 || seconds[NR] > limit
        }'
}

timed() { # WHAT COMMAND...
    local began=$EPOCHREALTIME
    "${@:2}" >/dev/null 2>>commands.log
    awk -v what="$1" -v began="$began" -v now="$EPOCHREALTIME" 'BEGIN { printf "   %s: %.1f s\n", what, now - began }'
}

mib_in() { du -sm "$1" | cut -f1; }

drill_thin_links() {
    local dc
    start_cluster
    facts load 80000 500 >load.nt
    for dc in "${datacenters[@]}"; do tc -n "$dc" qdisc add dev eth0 root tbf rate 20mbit burst 32k latency 100ms; done
    beside_small_requests 15 timed "a load of 40 MB, which the leader sends twice" beam_in va load load.nt
    for dc in "${datacenters[@]}"; do tc -n "$dc" qdisc delete dev eth0 root; done

    echo "   the log has $(mib_in data/va-log) MiB"
    (($(mib_in data/va-log/log) < 80)) || fail "the log has the load twice"
    prints 80000 beam_in ie query 'SELECT (COUNT(*) AS ?n) { ?s <urn:p> ?o }'
}

write_large_and_wait() {
    facts large 1 4000 >large.nt
    timed "a write of 4 KB" beam_in or update "INSERT DATA { $(<large.nt) }"
    for _ in {1..10}; do
        is_led_by '(or|ie)-log'
        sleep 2
    done
}

drill_large_packets() {
    start_cluster
    # The bucket drops each packet that is larger than itself.
    tc -n va qdisc add dev eth0 root tbf rate 100mbit burst 1150 latency 100ms
    beside_small_requests 15 write_large_and_wait
    tc -n va qdisc delete dev eth0 root
    timed "until leadership has returned" eventually is_led_by va-log
}

limit_files() { # COUNT
    prlimit --pid "${pids[va-log]}" --nofile="$1:"
    prlimit --pid "${pids[or-log]}" --nofile="$1:"
}

drill_few_files() {
    local loading
    start_cluster
    facts load 20000 500 >load.nt
    limit_files 3
    beam_in va load load.nt >/dev/null &
    loading=$!
    eventually grep -q 'Too many open files' va-log.log
    sleep 4
    limit_files 1024

    timed "until writes resume" beam_in ie update --timeout 60 'INSERT DATA { <urn:a> <urn:b> 1 }'
    wait $loading
    prints 20000 beam_in ie query 'SELECT (COUNT(*) AS ?n) { ?s <urn:p> ?o }'
    eventually is_healthy
}

drill_blocked_stderr() {
    local pipe
    mkfifo stderr
    exec {pipe}<>stderr
    timeout 1 cat /dev/zero >&"$pipe" || true
    BEAM_LOG=debug "$BEAM" serve >/dev/null 2>&"$pipe" &
    pids[serve]=$!
    eventually prints '^200$' status_of /health/write
    prints '^20.$' status_of /sparql --data-urlencode 'update=INSERT DATA { <urn:a> <urn:b> 1 }'
    prints '^200$' status_of /health/live
    exec {pipe}>&-
}

drill_full_views() {
    local copy=0 dc node
    for dc in "${datacenters[@]}"; do
        for node in 1 2; do
            mkdir -p "data/$dc-$node"
            mount -t tmpfs -o size=64m drills "data/$dc-$node"
        done
    done
    start_cluster
    facts tenant 30000 500 >tenant.nt
    beam_in va database create tenant >/dev/null
    beam_in va load --database tenant tenant.nt >/dev/null
    while beam_in va database copy tenant "copy$((++copy))" &>refusal; do ((copy < 8)) || fail "no copy is refused"; done
    # The copy first meets the end of the room or its share of that, depending on when the views have reported.
    prints 'too full.*drop a graph or a database|the rest of the disks is kept for others' cat refusal
    echo "   copy $copy is refused, and a view has $(mib_in data/va-1) of 64 MiB"

    prints 30000 beam_in or query --database tenant 'SELECT (COUNT(*) AS ?n) { ?s ?p ?o }'
    beam_in or database drop --yes copy1 >/dev/null
    beam_in or database drop --yes tenant >/dev/null
    beam_in or database create other >/dev/null
    timed "until a load fits again" eventually beam_in or load --database other tenant.nt
}

has_at_most() { (($(mib_in "$2") <= $1)); } # MIB DIRECTORY

drill_refused_uploads() {
    local upload
    mkdir beam-data
    mount -t tmpfs -o size=600m drills beam-data
    start_server
    for upload in {1..25}; do
        { facts "upload$upload" 60000 500 && echo invalid; } >upload.nt
        prints '^(400|507)$' status_of '/store?default' -H 'Content-Type: application/n-triples' --data-binary @upload.nt
    done
    echo "   after 25 refused uploads of 30 MB, the disk has $(mib_in beam-data) of 600 MiB"
    timed "until the log has given room back" eventually has_at_most 480 beam-data
    timed "until a write is taken" eventually "$BEAM" update 'INSERT DATA { <urn:a> <urn:b> 1 }'

    "$BEAM" erase --yes >/dev/null
    ! grep -raqF "$(head -n 1 upload.nt | cut -d'"' -f2 | cut -c1-16)" beam-data || fail "erase has missed a refused upload"
}

# Makes a control group below that of this process.
limit_memory() { # BYTES
    local own
    own=$(sed -n 's/^[0-9]*:memory://p' /proc/$$/cgroup)
    if [[ -n $own ]]; then
        mkdir "/sys/fs/cgroup/memory$own/beam-$$" && memory_group=/sys/fs/cgroup/memory$own/beam-$$
        echo "$1" >"$memory_group/memory.limit_in_bytes"
    else
        own=/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/$$/cgroup)
        grep -qw memory "$own/cgroup.subtree_control" || skip "the control group of this process cannot limit the memory of others"
        mkdir "$own/beam-$$" && memory_group=$own/beam-$$
        echo "$1" >"$memory_group/memory.max"
    fi
}

drill_little_memory() {
    local key requests=()
    limit_memory $((1 << 30))
    # Files in memory would count toward the limit.
    on_disk=$(mktemp -d -p /var/tmp)
    mkdir beam-data
    mount --bind "$on_disk" beam-data
    start_server
    facts text 150000 66 >texts.nt
    "$BEAM" load texts.nt >/dev/null
    facts upload 40000 500 >upload.nt
    key=$(printf ', ?o%.0s' {1..30})
    for _ in {1..8}; do
        "$BEAM" query --timeout 120 "SELECT (COUNT(*) AS ?n) { SELECT ?key { ?s ?p ?o } GROUP BY (CONCAT(''$key) AS ?key) }" &>>answers &
        requests+=($!)
        curl -s -o /dev/null -w '%{http_code}\n' -H 'Content-Type: application/n-triples' --data-binary @upload.nt \
            'http://127.0.0.1:7080/store?graph=urn:uploads' >>uploads &
        requests+=($!)
    done
    wait "${requests[@]}" || true

    kill -0 "${pids[serve]}" || fail "the kernel has ended the node"
    echo "   $(grep -c '^1[59]0000' answers || true) of 8 large queries and $(grep -c ^20 uploads || true) of 8 uploads are answered"
    echo "   the node has taken at most $(awk '/VmHWM/ { print int($2 / 1024) }' "/proc/${pids[serve]}/status") MiB"
    prints 190000 "$BEAM" query 'SELECT (COUNT(*) AS ?n) { ?s ?p ?o }'
    stop_all
    rmdir "$memory_group"
    memory_group=
}

run_drill() { # NAME
    [[ " ${all_drills[*]} " == *" $1 "* ]] || fail "there is no drill $1, but: ${all_drills[*]}"
    echo "== ${1//_/ }"
    mkdir "$work/$1"
    cd "$work/$1"
    "drill_$1"
    ! grep -l panicked ./*.log 2>/dev/null || fail "a process has panicked"
    stop_all
}

make_network
for drill in "${@:-${all_drills[@]}}"; do run_drill "$drill"; done
