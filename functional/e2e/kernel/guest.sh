#!/usr/bin/env bash
# guest.sh runs the tests of this directory on Debian's kernel, for package guests:
#
#   make RELEASE DIR   make the kernel, initrd and disk of a Debian release in DIR
#   test DIR           boot them with the programs of bin/, and run the tests that match $TESTS
#   overlay DIR        boot them, and run the lab's own test of overlay networks there
#   serve DIR TAR      boot them as a server on the device $TAP, with the address $MAC and the files of TAR
#   arm64 DIR DEB      boot a guest of arm64.sh, and test the package DEB there
#
# For test, the guest boots twice. TestServer… use it as an ordinary server, and the first boot ends with
# kill -9. All other tests run in the second boot, on lab machines inside it.
set -euo pipefail
cd "$(dirname "$0")/../../.."
minutes=${MINUTES:-45}
cut="ready for the power cut"
qemu=(qemu-system-x86_64 -cpu qemu64)
console=ttyS0
second_port=(-serial stdio)
network=(-nic none)
# With -icount, the guest's clock counts instructions while it works. So no lease or timeout
# expires there because this host is busy.
clock=(-icount shift=0)
niceness=10
script=/usr/local/bin/run-tests
afterwards=poweroff-immediate

fail() { echo "make: $*" >&2; exit 1; }

# make_archive gives the guest's apt one source, a directory: packages that tests install, and those
# that the lab's ufw profile downloads.
make_archive() {
  local root=$PWD/$work/root state=$PWD/$work/apt
  local apt=(apt-get -qq -o APT::Sandbox::User=root -o Acquire::Languages=none -o "Dir::State=$state" -o "Dir::Cache=$state"
    -o "Dir::State::status=$root/var/lib/dpkg/status" -o "Dir::Etc::sourcelist=$root/etc/apt/sources.list"
    -o Dir::Etc::sourceparts=- -o "Dir::Etc::trustedparts=$root/etc/apt/trusted.gpg.d")
  mkdir -p "$state"/{lists,archives}/partial "$root/var/archive"
  "${apt[@]}" update
  "${apt[@]}" install --download-only --reinstall --no-install-recommends libc6 restic tcpdump needrestart systemd-resolved ufw
  for deb in "$state"/archives/*.deb; do
    local name=${deb##*/}
    name=${name//%3a/-} # apt would take the escape for part of a URL
    cp "$deb" "$root/var/archive/$name"
    dpkg-deb --field "$deb"
    printf 'Filename: ./%s\nSize: %s\nSHA256: %.64s\n\n' "$name" "$(stat -c %s "$deb")" "$(sha256sum "$deb")"
  done >"$root/var/archive/Packages"
  echo 'deb [trusted=yes] copy:/var/archive ./' >"$root/etc/apt/sources.list"
  rm -rf "$state" "$root"/var/lib/apt/lists/*_*
}

make_guest() {
  local release=$1 dir=$2
  echo "making the guest $release; see $dir.log"
  work=$dir.new
  rm -rf --one-file-system "$work"
  mkdir -p "$work"
  touch "$work/go.mod" # keeps ./... out of the system and its /proc
  debootstrap --variant=minbase --include="$(paste -sd, functional/e2e/kernel/packages)" "$release" "$work/root" ${MIRROR:+"$MIRROR"} >"$dir.log" 2>&1 || {
    tail -n 5 "$dir.log" >&2
    fail "debootstrap did not make $release; if the mirror can't be reached, try again later, or name another: MIRROR=URL"
  }
  make_archive >>"$dir.log"
  mv "$work"/root/boot/vmlinuz-* "$work/vmlinuz"
  mv "$work"/root/boot/initrd.img-* "$work/initrd"
  rm -f "$work"/root/var/cache/apt/archives/*.deb
  mkfs.ext4 -q -d "$work/root" "$work/disk" 4G >>"$dir.log"
  rm -rf --one-file-system "$work/root"
  rm -rf --one-file-system "$dir"
  mv "$work" "$dir"
}

# pack writes what the guest gets anew in each run, on its second disk.
pack() {
  local stage=$work/stage
  mkdir -p "$stage/usr/local/bin" "$stage/usr/local/share"
  make -s install-clusterd DESTDIR="$work/package"
  make -s pack PACKAGE=clusterd ARCH=amd64 FORMATS=deb COMPRESSION=none STAGE="$work/package" TO="$stage/usr/local/share"
  "${GO:-go}" test -c -vet=off -o "$stage/usr/local/bin/kernel.test" ./functional/e2e/kernel
  "${GO:-go}" build -o "$stage/usr/local/bin/" ./functional/e2e/kernel/peer
  install /dev/stdin "$stage/usr/local/bin/run-tests" <<EOF
#!/bin/bash
exec >/dev/ttyS1 2>&1
stty -F /dev/ttyS1 -opost
uname -sr
if ! [ -e /usr/bin/clusterd ]; then
  kernel.test -guest -test.v -test.run '^TestServerIsInstalled$' && echo "$cut" && sleep infinity
else
  kernel.test -guest -test.v -test.run '^TestServerAfterPowerCut$' &&
    kernel.test -guest -test.v -test.skip '^Test(Server|PackageOnARM64)' -test.run $(printf %q "${TESTS:-.}")
fi
echo "exit code \$?"
stty -F /dev/ttyS1 -opost # waits until all output is sent
EOF
}

# pack_overlay leaves clusterd-tunnel out, so that the test can only pass with the kernel's WireGuard.
pack_overlay() {
  local source=$work/stage/usr/local/src
  install -D -t "$source/bin" bin/clusterd bin/clusterd-{ingress,notify} bin/clusterctl* bin/nsrun* cmd/clusterd/clusterd*.{service,socket}
  install -D -t "$source/bin/helpers" bin/helpers/caller
  install -D -t "$source/functional/testdata" functional/testdata/clusterctl.conf
  "${GO:-go}" test -c -vet=off -ldflags '-s -w' -o "$source/functional/" ./functional/e2e/network
  install -m 644 -t "$source" go.mod # by this file, the test finds the top of the source
  install -D /dev/stdin "$work/stage$script" <<'EOF'
#!/bin/bash
exec >/dev/ttyS1 2>&1
stty -F /dev/ttyS1 -opost
uname -sr
export HOME=/root
cd /usr/local/src/functional
dpkg-deb --extract /var/archive/restic_*.deb /
./network.test -test.v -test.run '^TestOverlayNetwork$'
echo "exit code $?"
stty -F /dev/ttyS1 -opost # waits until all output is sent
EOF
}

pack_arm64() {
  local stage=$work/stage
  install -D -t "$stage/usr/local/share" "$1"
  GOARCH=arm64 "${GO:-go}" test -c -vet=off -o "$stage/usr/local/bin/kernel.test" ./functional/e2e/kernel
  install /dev/stdin "$stage/usr/local/bin/run-tests" <<'EOF'
#!/bin/bash
exec >/dev/ttyS0 2>&1
stty -F /dev/ttyS0 -opost
uname -srm
kernel.test -guest -test.v -test.run '^TestPackageOnARM64$'
echo "exit code $?"
stty -F /dev/ttyS0 -opost # waits until all output is sent
EOF
}

# boot shows what the guest writes to its second serial port. The first is its console.
boot() {
  local dir=$1
  local options=(root=/dev/vda rw "console=$console" panic=-1 quiet systemd.wants=multi-user.target
    mitigations=off cryptomgr.notests systemd.mask=systemd-udev-trigger.service # these save minutes
    'systemd.run="tar -x -f /dev/vdb -C /"' "systemd.run=$script"
    "systemd.run_success_action=$afterwards" systemd.run_failure_action=poweroff-immediate)
  timeout --foreground -k 10 "${minutes}m" nice -n "$niceness" "${qemu[@]}" -accel tcg "${clock[@]}" -m 3072 \
    -nodefaults "${network[@]}" -display none -no-reboot -pidfile "$work/pid" -serial "file:$dir.console" "${second_port[@]}" \
    -kernel "$dir/vmlinuz" -initrd "$dir/initrd" -append "${options[*]}" \
    -drive "file=$work/disk,format=raw,if=virtio,cache=unsafe" \
    -drive "file=$work/programs,format=raw,if=virtio,readonly=on" </dev/null
}

# cut_power shows the guest's output, and kills it when it is ready for that.
cut_power() {
  while IFS= read -r line; do
    echo "$line"
    [ "$line" != "$cut" ] || kill -9 "$(cat "$work/pid")"
  done
}

# test_guest DIR PACK…
test_guest() {
  local dir=$1 code=0
  work=$(mktemp -d bin/new.XXXXXX)
  "${@:2}"
  # Only files: tar closes a directory to other users while it unpacks there, and services start meanwhile.
  find "$work/stage" -type f -printf '%P\n' | tar -c -f "$work/programs" -C "$work/stage" -T -
  echo "booting $dir; its console is in $dir.console"
  cp --sparse=always "$dir/disk" "$work/disk"
  boot "$dir" | cut_power | tee "$work/output" || code=$?
  if grep -qx "$cut" "$work/output"; then
    code=0
    boot "$dir" | tee "$work/output" || code=$?
  fi
  case $code in
  0) ;;
  124 | 137) fail "the guest still ran after $minutes minutes; see $dir.console, or allow more time: ARGS=-minutes=$((minutes * 2))" ;;
  *) fail "qemu ended with exit code $code" ;;
  esac
  grep -q '^exit code ' "$work/output" || fail "the guest stopped before the tests ended; see $dir.console"
  [ "$(tail -n 1 "$work/output")" = "exit code 0" ] || fail "tests failed in the guest"
  ! grep -q '^ *--- SKIP' "$work/output" || fail "tests were skipped in the guest"
  [[ ${TESTS:-} == *Server* ]] || ! grep -q 'no tests to run' "$work/output" || fail "no test ran in the guest; check -in-guest"
}

# serve DIR TAR. The guest talks to others, so it keeps the host's time and gets its share of the processors.
serve() {
  network=(-netdev "tap,id=cable,ifname=$TAP,script=no,downscript=no" -device "virtio-net-pci,netdev=cable,mac=$MAC,romfile=")
  clock=()
  niceness=0
  script=/usr/local/bin/setup
  afterwards=none
  work=$(mktemp -d bin/new.XXXXXX)
  cp "$2" "$work/programs"
  cp --sparse=always "$1/disk" "$work/disk"
  boot "$1"
}

work=
trap '[ -z "$work" ] || rm -rf --one-file-system "$work"' EXIT
[ "$(uname -m)" = x86_64 ] || fail "the guest is made and run on amd64 only, and this host is $(uname -m)"
case ${1:-} in
make) make_guest "$2" "$3" ;;
test) test_guest "$2" pack ;;
overlay) test_guest "$2" pack_overlay ;;
serve) serve "$2" "$3" ;;
arm64)
  qemu=(qemu-system-aarch64 -machine virt -cpu cortex-a72)
  console=ttyAMA0
  second_port=(-chardev stdio,id=tests -device pci-serial,chardev=tests)
  test_guest "$2" pack_arm64 "$3"
  ;;
*) echo "usage: guest.sh make RELEASE DIR | test DIR | overlay DIR | serve DIR TAR | arm64 DIR DEB" >&2; exit 2 ;;
esac
