#!/usr/bin/env bash
# steps.sh 'TARGET [NAME=VALUE]…'… makes one target after the other, so that nothing competes with
# the labs. It goes on after a failure, and ends with a line for each. An unexpected skip is a
# failure here.
#
# One step may begin with the word "idle". It runs beside the later ones, on the processor time
# that they leave, so it must have no time limits. Its output comes last.
set -uf
export STRICT=1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# run STEP [COMMAND…] makes a step under a command.
run() {
  echo "== make $1"
  SECONDS=0 verdict=passed
  "${@:2}" make --no-print-directory --keep-going $1 || verdict=FAILED
  printf '%s %5d s  make %s\n' $verdict $SECONDS "$1" >>"$work/summary"
}

: >"$work/idle"
for step; do
  case $step in
  'idle '*) run "${step#idle }" env --default-signal chrt --idle 0 >"$work/idle" 2>&1 & ;;
  *) run "$step" ;;
  esac
done
wait
cat "$work/idle"
echo
cat "$work/summary" && ! grep -q ^FAILED "$work/summary"
