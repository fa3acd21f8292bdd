#!/bin/bash
# link.sh DIR ARGUMENT...: go build -o DIR/ ARGUMENT..., with a package time whose date package calendar sets.
#
# An overlay for the whole build would compile every package again. So only package time is compiled, and the linker
# gets it in place of the real one. The linker refuses it if a declaration has moved, or a symbol has another number.
set -euo pipefail

if [ "$1" = --tool ]; then
	shift
	for argument; do
		[[ $argument != */importcfg.link ]] || sed -i "s|^packagefile time=.*|packagefile time=$SHIFTED_TIME|" "$argument"
	done
	exec "$@"
fi

self=$(realpath "$0")
go=${GO:-go}
to=$1
shift
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

time=$($go env GOROOT)/src/time
sed '/^func Now() Time {/,/^}/s|:= runtimeNow()$|&; sec += *shiftSeconds|' "$time/time.go" >"$work/time.go"
grep -q shiftSeconds "$work/time.go" || { echo "$0: time.Now of $($go version) has changed; adapt this script" >&2; exit 1; }
cat >"$work/overlay.json" <<END
{"Replace": {"$time/time.go": "$work/time.go", "$time/zz_shift.go": "${self%/*}/shift.go.txt"}}
END
SHIFTED_TIME=$($go list -overlay "$work/overlay.json" -export -f '{{.Export}}' time)
export SHIFTED_TIME

# go build would keep a program whose sources are unchanged, with an earlier package time.
$go build -toolexec "'$self' --tool" -o "$work/programs/" "$@"
mkdir -p "$to"
mv "$work"/programs/* "$to"
