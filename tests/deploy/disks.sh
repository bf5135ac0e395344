#!/usr/bin/env bash
# Gives a real process a file system whose writes fail, a disk that decays below the page cache, and a disk that is put back:
# disks.sh [DRILL...]
# shellcheck disable=SC2329 # The last line calls the drills.
if [[ $EUID -eq 0 && -z ${BEAM_DRILLS_APART:-} ]]; then BEAM_DRILLS_APART=1 exec unshare --mount --net "$0" "$@"; fi
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
needs curl ip mkfs.ext4 fstrim losetup python3
[[ $EUID -eq 0 ]] || skip "it needs root"
losetup --find >/dev/null || skip "it needs a loop device"

all_drills=(failed_sync failed_key decay load_put_back upload_put_back resume_put_back export_put_back feed_put_back)
server='' gateway='' job=
unset BEAM_TOPOLOGY BEAM_CERTS BEAM_URL
export XDG_STATE_HOME=$work/state

clean_up() {
    (($? == 0)) || tail -n 8 "$drill_directory"/*.log
    { kill -KILL ${server:+"$server"} ${gateway:+"$gateway"} ${job:+"$job"} || true; wait; } 2>/dev/null
    cd /
    findmnt -rno TARGET | grep "^$work/" | tac | xargs -r umount --lazy
}

quietly() { "$BEAM" "$@" &>>"$drill_directory/commands.log"; } # ARGUMENT...

is_writable() { prints '^200$' curl -s -o /dev/null -w '%{http_code}' http://127.0.0.1:7080/health/write; }

launch_server() { # OPTION...
    "$BEAM" serve "$@" &>>"$drill_directory/serve.log" 3>&- &
    server=$!
}

start_server() {
    launch_server
    eventually is_writable
}

stop_server() { # [SIGNAL]
    kill "-${1:-TERM}" "$server"
    wait "$server" 2>/dev/null || true
    server=
}

# Prints N-Triples whose literals are random.
facts() { # NAME COUNT CHARACTERS
    head -c $(($2 * $3 * 3 / 4)) /dev/urandom | base64 -w "$3" | awk -v name="$1" '{ printf "<urn:%s:%d> <urn:%s> \"%s\" .\n", name, NR, name, $0 }'
}

has_facts() { prints $'\n'"$2\$" "$BEAM" query --format csv "SELECT (COUNT(*) AS ?n) { ?s <urn:$1> ?o }"; } # NAME COUNT

# Mounts an ext4 at `disk`. Its device is thinly provisioned: a block takes space in `pool` only once it is written.
make_disk() {
    mkdir pool disk
    mount -t tmpfs -o size=600m drills pool
    head -c 512M /dev/zero >pool/image
    mkfs.ext4 -q -b 4096 -E nodiscard,lazy_itable_init=0,lazy_journal_init=0 pool/image
    fallocate --length 512M pool/image
    mount -o loop pool/image disk
    fstrim disk
}

# With little room in the pool, the file system takes writes, and fails when it writes them back.
limit_pool() { # FREE_KIB
    mount -o "remount,size=$(($(df -k --output=used "$drill_directory/pool" | tail -n 1) + $1))k" "$drill_directory/pool"
}

free_pool() { mount -o remount,size=600m "$drill_directory/pool"; }

# Empties the page cache of the disk, as a reboot does.
mount_again() {
    cd "$drill_directory"
    umount disk
    mount -o loop pool/image disk
    cd disk
}

drill_failed_sync() {
    local backup=file://$PWD/backup
    start_server
    facts text 20000 1600 >text.nt
    quietly load text.nt
    # An erasure merges all segments. A merge after the restore would write small ones again.
    quietly erase --yes
    quietly backup "$backup"
    stop_server

    make_disk
    limit_pool 3072
    cd disk
    launch_server --restore-from "$backup"
    eventually grep -q 'sync failed' ../serve.log
    free_pool
    eventually is_writable
    has_facts text 20000
    quietly update 'INSERT DATA { <urn:a> <urn:later> 1 }'
    stop_server

    mount_again
    launch_server
    eventually is_decided
    ! grep damaged ../serve.log || fail "the restore has accepted data that the disk lacks"
    has_facts text 20000
    has_facts later 1
    quietly verify --scan
}

is_decided() { grep damaged "$drill_directory/serve.log" || is_writable; }

drill_failed_key() {
    make_disk
    limit_pool 0
    refuses 'cannot create' "$BEAM" backup key disk/bucket.key
    free_pool
    [[ ! -e disk/bucket.key ]] || fail "a key is left that only the page cache has"
}

# Changes bytes of a file on its device. Its cached pages stay intact.
decay() { # FILE
    local block
    sync "$1"
    cat "$1" >/dev/null
    block=$(debugfs -R "bmap /${1#"$drill_directory/disk/"} $(($(stat -c %s "$1") / 2 / 4096))" "$(findmnt -no SOURCE "$drill_directory/disk")" 2>/dev/null)
    head -c 4096 /dev/urandom | dd of="$drill_directory/pool/image" bs=4096 seek="${block%% *}" conv=notrunc status=none
}

largest() { find "$@" -type f -printf '%s %p\n' | sort -n | tail -n 1 | cut -d' ' -f2; } # DIRECTORY TEST...

drill_decay() {
    needs debugfs
    make_disk
    cd disk
    start_server
    facts text 4000 1600 >../text.nt
    quietly load ../text.nt
    quietly backup "file://$PWD/bucket"
    quietly backup "$PWD/directory"
    stop_server
    start_server
    quietly verify --scan

    decay "$(largest "$PWD/bucket")"
    refuses 'damaged' "$BEAM" verify-backup "file://$PWD/bucket"
    decay "$(largest "$PWD/directory")"
    refuses 'checksum is wrong' "$BEAM" verify-backup "$PWD/directory"
    decay "$(largest "$PWD/beam-data" -name '*.segment')"
    refuses 'wrong checksum' "$BEAM" verify --scan
}

# Copies the directory of the node as a snapshot of its volume does.
take_snapshot() {
    kill -STOP "$server"
    cp -a beam-data snapshot
    kill -CONT "$server"
}

# Puts the snapshot back, and lets other writes make the log longer than it was.
put_back() {
    [[ -z $job ]] || kill -STOP "$job"
    stop_server KILL
    rm -r beam-data
    mv snapshot beam-data
    start_server
    facts other 300 12 | quietly load --batch 1 --format nt -
    [[ -z $job ]] || kill -CONT "$job"
}

job_fails() { # PATTERN
    if wait "$job"; then fail "the job has succeeded: $(<job.log)"; fi
    job=
    prints "$1" cat job.log
}

# Starts a command that reads from the descriptor 3.
start_job() { # COMMAND...
    mkfifo input
    "$@" <input &>job.log &
    job=$!
    exec 3>input
}

drill_load_put_back() {
    start_server
    start_job "$BEAM" load --format nt -
    facts first 100000 12 >&3
    sleep 2
    take_snapshot
    facts second 100000 12 >&3
    eventually has_facts first 100000
    sleep 2
    put_back
    facts third 100000 12 >&3 || true
    exec 3>&-
    job_fails 'disks were put back'
}

drill_upload_put_back() {
    start_server
    "$BEAM" http --listen 127.0.0.1:7081 &>http.log &
    gateway=$!
    eventually curl -sf http://127.0.0.1:7081/health/write
    take_snapshot
    start_job "$BEAM" load --url http://127.0.0.1:7081 --format nt -
    facts first 200000 60 >&3
    sleep 2
    put_back
    facts second 100000 12 >&3 || true
    exec 3>&-
    job_fails .
    has_facts second 0
    kill "$gateway"
    gateway=
}

has_record() { grep -rqE '"facts": [0-9]{3}' "$XDG_STATE_HOME"; }

# The record of the load names one fact, which is in the database again.
drill_resume_put_back() {
    start_server
    take_snapshot
    facts text 20000 12 >text.nt
    "$BEAM" load --batch 1 --in-flight 1 text.nt &>job.log &
    job=$!
    eventually has_record
    kill -KILL "$job"
    wait "$job" 2>/dev/null || true
    job=
    put_back
    facts more 3000 12 | quietly load --batch 1 --format nt -
    python3 -c 'import json, sys; print(json.load(sys.stdin)["ask"].replace("ASK", "INSERT DATA"))' < <(cat "$XDG_STATE_HOME"/beam/loads/*.json) >sample.ru
    quietly update "$(<sample.ru)"
    "$BEAM" load text.nt &>>job.log
    has_facts text 20000
}

drill_export_put_back() {
    start_server
    facts kept 300000 12 | quietly load --format nt -
    take_snapshot
    facts lost 10 12 | quietly load --format nt -
    mkfifo output
    "$BEAM" export - >output 2>job.log &
    job=$!
    exec 3<output
    head -c 1 <&3 >/dev/null
    put_back
    cat <&3 >/dev/null
    exec 3<&-
    job_fails 'disks were put back'
}

drill_feed_put_back() {
    local place
    start_server
    take_snapshot
    facts lost 10 12 | quietly load --format nt -
    place=$("$BEAM" changes --after start 2>>commands.log | sed -n '$s/^# place //p')
    put_back
    refuses 'disks were put back' "$BEAM" changes --after "$place"
    refuses 'disks were put back' "$BEAM" changes --after "$place" --url http://127.0.0.1:7080
    refuses 'disks were put back' "$BEAM" patch "http://127.0.0.1:7080/changes?after=$place"
}

run_drill() { # NAME
    [[ " ${all_drills[*]} " == *" $1 "* ]] || fail "there is no drill $1, but: ${all_drills[*]}"
    echo "== ${1//_/ }"
    drill_directory=$work/$1
    mkdir "$drill_directory"
    cd "$drill_directory"
    "drill_$1"
    [[ -z $server ]] || stop_server KILL
    cd "$drill_directory"
    ! grep -l panicked ./*.log 2>/dev/null || fail "a process has panicked"
    [[ ! -d pool ]] || umount disk pool
}

drill_directory=$work
ip link set lo up
for drill in "${@:-${all_drills[@]}}"; do run_drill "$drill"; done
