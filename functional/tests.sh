#!/usr/bin/env bash
# tests.sh runs the tests in groups, for the Makefile:
#
#   quick          unit tests that need no root and are not slow, without the race detector
#   unit           all unit tests
#   lab            all tests on lab machines
#   all            both, side by side
#   system ROOT    lab tests on another system: those with the mark $MARK, or that match $TESTS
#
# A test chooses its group with a line "//test:MARK reason" at the end of its comment. Above the
# package clause of any test file, the line marks the whole package.
#
#   root     it needs root, so quick leaves it out
#   slow     it takes seconds, so quick leaves it out
#   norace   it runs without the race detector, which makes it ten times as slow and has nothing
#            to see: it computes in one goroutine, or starts programs, or needs a fixed order
#   lab      the package boots machines
#   retry    a lab test that a busy host can fail: it gets a second try, alone
#   systemd  a lab test that depends on systemd's version: CI runs it on a newer system, too
#
# Each group has its complement, so every test runs in exactly one. go test selects by name, so a
# mark also covers tests of the same name in other packages. The tests of functional/kernel are in
# no group: they run in a virtual machine, by make test-kernel.
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go}
module=$($go list -m)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# One line for each test and each mark: PACKAGE TEST MARK. TEST is - for the whole package.
find . \( -name '.?*' -o -name bin -o -name testdata -o -path ./functional/kernel \) -prune -o -name '*_test.go' -print0 | xargs -0 awk -v module="$module" '
  function refuse(why) { print FILENAME ":" FNR ": " why >"/dev/stderr"; bad = 1 }
  /^[ \t]*\/\/ ?test:[a-z]+( |$)/ {
    if ($0 !~ /^\/\/test:(root|slow|norace|lab|retry|systemd) ./) refuse("write //test:MARK and a reason; see functional/tests.sh")
    if ($1 ~ /lab|retry|systemd/ && FILENAME !~ /^\.\/functional\//) refuse("this mark is for lab tests only")
    marks = marks " " substr($1, 8)
    next
  }
  /^\/\// { next }
  /^(func (Test|Fuzz|Example)|package )/ && !/^func TestMain\(/ {
    package = module substr(FILENAME, 2); sub(/\/[^\/]*$/, "", package)
    test = $1 == "package" ? "-" : $2; sub(/\(.*/, "", test)
    if (marks ~ (test == "-" ? "retry|systemd" : "lab")) refuse("lab marks a package; retry and systemd mark a test")
    for (n = split("any" marks, each, " "); n > 0; n--) print package, test, each[n]
    marks = ""
  }
  marks != "" { refuse("a mark stands directly above a test or a package clause"); marks = "" }
  END { exit bad }' >"$work/marks"

# packages MARKS lists the packages that have one of the marks, written as a|b.
packages() { awk -v marks="^($1)$" '$2 == "-" && $3 ~ marks { print $1 }' "$work/marks" | sort -u; }

# names MARKS is the pattern for the tests that have one of the marks.
names() { echo "^($(awk -v marks="^($1)$" '$2 != "-" && $3 ~ marks { print $2 }' "$work/marks" | sort -u | paste -sd'|'))\$"; }

# without MARKS filters a list of packages.
without() { grep -vxFf <(packages "$1"); }

# run GROUP PACKAGES FLAG… runs go test, and keeps its events. lint has vetted everything.
run() {
  local group=$1 list=${2//$'\n'/ }
  shift 2
  [ -n "$list" ] || return 0
  MAKEFLAGS= nice -n "${niceness:-0}" bin/gotestsum --format standard-quiet --jsonfile "$work/$group.json" --packages "$list" -- -vet=off "$@"
}

# More run at once than there are cores, since many wait for a timeout or a lease.
unit() {
  local flags=(-timeout 20m -p 3 -parallel 6) failed=0 plain
  local niceness=5 # the kernel gives a whole lab the share of one thread
  # Tests of setuid programs and extended attributes need a disk, and /tmp may be a tmpfs.
  [ -n "${TMPDIR:-}" ] || [ "$(stat -f -c %T /tmp)" != tmpfs ] || local -x TMPDIR=/var/tmp
  # Whole packages without the detector run beside the others: the longest is among them.
  run plain "$(packages norace)" "${flags[@]}" -p 1 &
  plain=$!
  CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 run raced "$(packages any | without 'lab|norace')" "${flags[@]}" -race -skip "$(names norace)" || failed=1
  run picked "$(awk -v names="$(names norace)" '$2 ~ names { print $1 }' "$work/marks" | sort -u | without 'lab|norace')" "${flags[@]}" -run "$(names norace)" || failed=1
  wait $plain || failed=1
  return $failed
}

# labs GROUP PACKAGES FLAG… runs lab tests. It succeeds if all that fail have the mark retry, and
# notes those for the function retry.
labs() {
  local events=$work/$1.json failed
  run "$1" "$2" -count=1 -timeout 60m "${@:3}" && return
  failed=$(sed -nE 's|.*"Action":"fail","Package":"([^"]+)","Test":"([^"/]+)".*|\1 \2 retry|p' "$events")
  [ -n "$failed" ] && ! grep -qvxFf "$work/marks" <<<"$failed" || return 1
  # After a crash, or a package that failed by itself, other tests have not run.
  ! grep -qE '"Output":"(panic|fatal error): ' "$events" || return 1
  [ "$(grep -cE '"Action":"fail","Package":"[^"]+","Elapsed"' "$events")" = "$(cut -d' ' -f1 <<<"$failed" | sort -u | wc -l)" ] || return 1
  echo "$failed" >>"$work/retry"
}

# retry FLAG… gives the noted tests their second try, one at a time.
retry() {
  local package test
  [ -e "$work/retry" ] || return 0
  while read -r -u 3 package test _; do
    echo "tests: SECOND TRY of $test" >&2
    run retry "$package" -count=1 -timeout 20m -run "^$test\$" "$@" || return 1
    echo "tests: $test PASSED ONLY THE SECOND TIME" >&2
  done 3<"$work/retry"
}

# beside COMMAND… runs the lab tests, and the command in the processor time that they leave.
# More labs at once are slower, not faster: see queue_test.go.
beside() {
  local failed=0 labs
  labs labs "$(packages lab)" -p 2 -parallel $(($(nproc) < 12 ? $(nproc) + 1 : 12)) &
  labs=$!
  "$@" || failed=1
  wait $labs || failed=1
  retry || failed=1
  return $failed
}

case ${1:-} in
quick) $go test -vet=off -short -p 4 -parallel 6 -skip "$(names 'root|slow')" $(packages any | without 'lab|root|slow') ;;
unit) unit ;;
lab) beside true ;;
all) beside unit ;;
system)
  [ -z "${MARK:-}" ] || TESTS=$(names "$MARK")
  [ "${TESTS:=.}" != '^()$' ] || { echo "tests: no test has the mark $MARK" >&2; exit 2; }
  labs system ./functional -parallel 3 -timeout 60m -run "$TESTS" -args -system "$2" -cgroup-v2
  retry -args -system "$2" -cgroup-v2
  ;;
*) echo "usage: tests.sh quick|unit|lab|all|system ROOT" >&2; exit 2 ;;
esac
