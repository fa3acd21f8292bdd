#!/usr/bin/env bash
# steps.sh 'TARGET [NAME=VALUE]…'… makes one target after the other, so that nothing is compiled
# beside the labs. It goes on after a failure, and ends with a line for each. An unexpected skip
# is a failure here.
set -uf
export STRICT=1
failed=0 summary=
for step; do
  echo "== make $step"
  SECONDS=0 verdict=passed
  make --no-print-directory $step || { failed=1 verdict=FAILED; }
  summary+=$(printf '\n%s %5d s  make %s' $verdict $SECONDS "$step")
done
echo "$summary"
exit $failed
