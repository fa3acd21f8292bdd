#!/bin/bash
# Shows the cluster at work: three machines, a unit and a power cut; then a shop, a release and
# another power cut. Run it by `make demo`; it needs root and leaves the machines running.
# It builds the programs first; its arguments are their Go packages.
set -euo pipefail
cd "$(dirname "$0")/.."
ctl=bin/clusterctl
export CLUSTERD_LAB=${CLUSTERD_LAB:-lab} # not a cluster that this host is of
unset "${!CLUSTERCTL_@}"                 # these would win over CLUSTERD_LAB
go=${GO:-go}
# With fewer garbage collections, a large package takes a sixth less CPU time to compile. The build
# cache ignores these variables. They are not exported, so that clusterctl runs without them.
compiler=(env "GOGC=${GOGC:-800}" "GOMEMLIMIT=${GOMEMLIMIT:-1GiB}")

say() { printf '\n\033[1m%s\033[0m\n' "$*"; }
run() { printf '$ %s\n' "$*"; "$@"; }
# in_lab MACHINE COMMAND...: the same, run on a machine.
in_lab() { local m=$1; shift; run "$ctl" lab shell "$m" -- "$@"; }
# where UNIT prints the host name of the machine on which UNIT is active.
where() { "$ctl" list-units --no-legend --fields hostname,active "$1" 2>/dev/null | awk '$2 == "active" { print $1 }'; }
step() { printf '[%d:%02d] %s\n' $((SECONDS / 60)) $((SECONDS % 60)) "$*"; }

declare -A running=() # the process ID of each job, by its name

# start JOB COMMAND... runs a command in the background, in a process group of its own.
start() {
  setsid "${@:2}" </dev/null >"$logs/$1" 2>&1 &
  running[$1]=$!
}

# reap forgets the jobs that have ended. If one has failed, reap shows its output and ends the demo.
reap() {
  local job pid
  for job in "${!running[@]}"; do
    pid=${running[$job]}
    if kill -0 "$pid" 2>/dev/null; then continue; fi
    unset "running[$job]"
    if wait "$pid"; then continue; fi
    echo "make demo: the step \"$job\" failed:" >&2
    grep -v "$package_line" "$logs/$job" >&2 || true
    exit 1
  done
}

# finish JOB PROGRESS... waits for a job, and runs the command PROGRESS every 15 seconds.
finish() {
  local shown=$SECONDS
  while reap; [ -n "${running[$1]:-}" ]; do
    sleep 0.2
    if [ $((SECONDS - shown)) -ge 15 ]; then
      shown=$SECONDS
      "${@:2}"
    fi
  done
}

stop_jobs() {
  local pid
  for pid in "${running[@]}"; do
    kill -- "-$pid" 2>/dev/null || kill "$pid" 2>/dev/null || true # a new job has no group yet
  done
  wait
  rm -rf "$logs"
}

package_line='^[a-z][^ :]*$' # as go list and go build -v print them
count_packages() { (cd "$logs" && cat "$@") | grep -c "$package_line" || true; }
compiled() { step "Compiling: $(count_packages "$@") of about $(count_packages modules) packages"; }
downloaded() { step "Modules: $(grep -c '^go: downloading' "$logs/modules") so far"; }

if [ "$(id -u)" != 0 ]; then
  echo "make demo boots machines in namespaces of this host; only root can do that. Try: sudo make demo" >&2
  exit 5
fi
logs=$(mktemp -d)
trap stop_jobs EXIT
trap 'exit 130' INT

step "Packages: all are installed"
step "Modules: downloading those that are missing"
start modules "$go" list -deps "$@"
start image-builder "${compiler[@]}" "$go" build -v -ldflags '-s -w' -o bin/demo/ ./functional/demoshop/image
finish modules downloaded
step "Compiling: the first time, this takes four to five minutes on two cores"
finish image-builder compiled image-builder
step "Image: building the shop's from Debian's packages meanwhile, unless it is cached"
start image bin/demo/image
start programs "${compiler[@]}" make -s build GOFLAGS="${GOFLAGS:-} -v"
finish programs compiled image-builder programs
start second-act "${compiler[@]}" "$go" build -ldflags '-s -w' -o bin/demo/ ./functional/demoshop/show

if "$ctl" lab status >/dev/null 2>&1; then
  echo "A lab is up already:" >&2
  "$ctl" lab status >&2
  echo "Take it down first: $ctl lab down" >&2
  exit 1
fi

units=functional/testdata
begun=$SECONDS

step "Act 1 of 2: a unit and a power cut"
say "Three machines, each with systemd as process 1 and a disk that loses cached writes, become a cluster."
run "$ctl" lab up --machines 3 --disk 16G
run "$ctl" list-machines --fields machine,hostname,ip,state,member

say "A unit for systemd that runs a container."
run cat "$units/busybox.service"

say "Hand it to the cluster."
run "$ctl" submit "$units/busybox.service"
run "$ctl" start busybox
run "$ctl" list-units
run "$ctl" status busybox
sleep 2
run "$ctl" journal busybox

m=$(where busybox.service)
say "On $m: the container's first process is systemd's own child, and none of ours is with it."
pid=$("$ctl" lab shell "$m" -- systemctl show --value -p MainPID busybox)
in_lab "$m" systemctl show -p MainPID busybox
in_lab "$m" grep -e Name: -e Pid: -e Uid: "/proc/$pid/status"
in_lab "$m" systemd-cgls --no-pager -l -u busybox.service

say "The same unit as it was written for docker: nsrun answers to that name, too."
run cat "$units/fordocker.service"
run "$ctl" start "$units/fordocker.service"
run "$ctl" list-units

say "Cut the power of $m, where busybox runs."
run "$ctl" lab kill "$m"
cut=$SECONDS
n=
while [ -z "$n" ] || [ "$n" = "$m" ]; do
  if [ $((SECONDS - cut)) -gt 90 ]; then
    echo "busybox.service is active nowhere else after 90 s:" >&2
    "$ctl" list-units >&2
    "$ctl" list-machines >&2
    exit 1
  fi
  printf '.'
  sleep 1
  n=$(where busybox.service)
done
printf '\nAfter %d s it is active on %s:\n' "$((SECONDS - cut))" "$n"
run "$ctl" list-units
run "$ctl" list-machines --fields machine,hostname,ip,state,member

say "Power for $m again."
run "$ctl" lab start "$m"
started=$SECONDS
until [ "$("$ctl" list-machines --no-legend --fields state 2>/dev/null | grep -cx alive)" = 3 ]; do
  if [ $((SECONDS - started)) -gt 90 ]; then
    echo "$m is not back after 90 s:" >&2
    "$ctl" list-machines >&2
    exit 1
  fi
  sleep 1
done

echo
finish second-act step "Compiling: the second act"
finish image step "Image: still building"
step "Image: ready"
step "Act 2 of 2: a shop, a release and a power cut"
say "Now a shop from one compose file: three web servers, a migration, and PostgreSQL with a standby copy."
run cat "$units/demoshop/compose.yaml"
bin/demo/show
m=$("$ctl" list-machines --no-legend --fields hostname,state 2>/dev/null | awk '$2 != "alive" { print $1 }')
n=$(where shop-db.service)

say "That was all, in $((SECONDS - begun)) seconds. The machines go on; try:"
cat <<END
  $ctl lab shell $n               a shell on a machine
  $ctl journal --follow busybox   what the unit prints
  $ctl lab start $m               power for $m again
  $ctl volume list                the database's volume, and its standby
  $ctl help                       all commands
  $ctl lab down                   the end: nothing of it stays on this host
END
