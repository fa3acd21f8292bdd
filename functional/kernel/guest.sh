#!/usr/bin/env bash
# guest.sh runs the tests of this directory on Debian's kernel, for the Makefile:
#
#   make RELEASE DIR   make the kernel, initrd and disk of a Debian release in DIR
#   test DIR           boot them with the programs of bin/, and run the tests that match $TESTS
set -euo pipefail
cd "$(dirname "$0")/../.."
minutes=${MINUTES:-45}

fail() { echo "make: $*" >&2; exit 1; }

make_guest() {
  local release=$1 dir=$2
  local packages=systemd-sysv,dbus,libpam-systemd,iproute2,nftables,procps,ca-certificates,busybox-static,udev,kmod,ufw,systemd-resolved,btrfs-progs,curl,initramfs-tools,linux-image-amd64
  echo "making the guest $release; see $dir.log"
  work=$dir.new
  rm -rf --one-file-system "$work"
  mkdir -p "$work"
  touch "$work/go.mod" # keeps ./... out of the system and its /proc
  debootstrap --variant=minbase --include=$packages "$release" "$work/root" ${MIRROR:+"$MIRROR"} >"$dir.log" 2>&1 || {
    tail -n 5 "$dir.log" >&2
    fail "debootstrap did not make $release; if the mirror can't be reached, try again later, or name another: MIRROR=URL"
  }
  mv "$work"/root/boot/vmlinuz-* "$work/vmlinuz"
  mv "$work"/root/boot/initrd.img-* "$work/initrd"
  rm -f "$work"/root/var/cache/apt/archives/*.deb
  mkfs.ext4 -q -d "$work/root" "$work/disk" 4G >>"$dir.log"
  rm -rf --one-file-system "$work/root"
  mv "$work" "$dir"
}

# pack writes what the guest gets anew in each run, as an archive that is its second disk.
pack() {
  local stage=$work/stage
  make -s install DESTDIR="$stage" PREFIX=/usr >/dev/null
  mkdir -p "$stage/usr/local/bin"
  "${GO:-go}" test -c -vet=off -o "$stage/usr/local/bin/kernel.test" ./functional/kernel
  "${GO:-go}" build -o "$stage/usr/local/bin/" ./functional/kernel/peer
  install /dev/stdin "$stage/usr/local/bin/run-tests" <<EOF
#!/bin/bash
exec >/dev/ttyS1 2>&1
stty -F /dev/ttyS1 -opost
uname -sr
kernel.test -guest -test.v -test.run $(printf %q "${TESTS:-.}")
echo "exit code \$?"
sync
stty -F /dev/ttyS1 -opost # waits until all output is sent
EOF
  tar -c -f "$work/programs" -C "$stage" usr
}

# boot shows what the guest writes to its second serial port. The first is its console.
boot() {
  local dir=$1
  local options=(root=/dev/vda rw console=ttyS0 panic=-1 quiet
    mitigations=off cryptomgr.notests systemd.mask=systemd-udev-trigger.service # these save minutes
    'systemd.run="tar -x --no-overwrite-dir -f /dev/vdb -C /"' systemd.run=/usr/local/bin/run-tests
    systemd.run_success_action=poweroff-immediate systemd.run_failure_action=poweroff-immediate)
  # With -icount, the guest's clock counts instructions while it works. So no lease or timeout
  # expires there because this host is busy.
  timeout --foreground -k 10 "${minutes}m" nice -n 10 qemu-system-x86_64 -accel tcg -icount shift=0 -cpu qemu64 -m 3072 \
    -nodefaults -nic none -display none -no-reboot -serial "file:$dir.console" -serial stdio \
    -kernel "$dir/vmlinuz" -initrd "$dir/initrd" -append "${options[*]}" \
    -drive "file=$dir/disk,format=raw,if=virtio,snapshot=on" \
    -drive "file=$work/programs,format=raw,if=virtio,readonly=on" </dev/null
}

test_guest() {
  local dir=$1 code=0
  work=$(mktemp -d bin/new.XXXXXX)
  pack
  echo "booting $dir; its console is in $dir.console"
  boot "$dir" | tee "$work/output" || code=$?
  case $code in
  0) ;;
  124 | 137) fail "the guest still ran after $minutes minutes; see $dir.console, or allow more time: MINUTES=$((minutes * 2))" ;;
  *) fail "qemu ended with exit code $code" ;;
  esac
  grep -q '^exit code ' "$work/output" || fail "the guest stopped before the tests ended; see $dir.console"
  [ "$(tail -n 1 "$work/output")" = "exit code 0" ] || fail "tests failed in the guest"
  ! grep -q '^ *--- SKIP' "$work/output" || fail "tests were skipped in the guest"
  grep -q '^--- PASS' "$work/output" || fail "no test ran in the guest; check TESTS="
}

work=
trap '[ -z "$work" ] || rm -rf --one-file-system "$work"' EXIT
[ "$(uname -m)" = x86_64 ] || fail "the guest is made and run on amd64 only, and this host is $(uname -m)"
case ${1:-} in
make) make_guest "$2" "$3" ;;
test) test_guest "$2" ;;
*) echo "usage: guest.sh make RELEASE DIR | test DIR" >&2; exit 2 ;;
esac
