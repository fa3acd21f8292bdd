#!/usr/bin/env bash
# arm64.sh RELEASE DIR makes the kernel, initrd and disk of a small Debian for arm64, for guest.sh.
#
# It runs no arm64 program, so the host needs no binfmt handler. Debian's packages are unpacked and
# recorded as installed; of their scripts' work, only what a boot needs is done here.
set -euo pipefail
release=$1 dir=$2
work=$dir.new
root=$work/root
packages=btrfs-progs,busybox-static,curl,dbus,iproute2,kmod,linux-image-cloud-arm64,systemd-sysv

echo "making the guest $release for arm64; see $dir.log"
trap 'rm -rf --one-file-system "$work"' EXIT
rm -rf --one-file-system "$work"
mkdir -p "$work"/early/{dev,root}
touch "$work/go.mod" # keeps ./... out of the system
debootstrap --foreign --arch=arm64 --variant=minbase --include=$packages "$release" "$root" ${MIRROR:+"$MIRROR"} >"$dir.log" 2>&1 || {
  tail -n 5 "$dir.log" >&2
  echo "make: debootstrap did not make $release; if the mirror can't be reached, try again later, or name another: MIRROR=URL" >&2
  exit 1
}
mkdir -p "$root/var/lib/dpkg/info"
for deb in "$root"/var/cache/apt/archives/*.deb; do
  dpkg-deb --fsys-tarfile "$deb" | tar -x --keep-directory-symlink -C "$root"
  dpkg-deb --field "$deb" Package Version Architecture Maintainer Description
  printf 'Status: install ok installed\n\n'
  name=${deb##*/}
  touch "$root/var/lib/dpkg/info/${name%%_*}.list"
done >"$root/var/lib/dpkg/status"
rm -r "$root"/{debootstrap,var/cache/apt,var/lib/apt,usr/share/{doc,locale,man}}
rm -d "$root/proc" # a link to itself, if debootstrap ran in a container
mkdir "$root/proc"
cp "$root/usr/share/base-passwd/passwd.master" "$root/etc/passwd"
cp "$root/usr/share/base-passwd/group.master" "$root/etc/group"
cp "$root/usr/share/libc-bin/nsswitch.conf" "$root/etc"
ln -sf mawk "$root/usr/bin/awk"
echo arm >"$root/etc/hostname"
echo 127.0.0.1 localhost arm >"$root/etc/hosts"
: >"$root/etc/resolv.conf"
: >"$root/etc/machine-id"
kernel=$(ls "$root/lib/modules")
depmod -b "$root" "$kernel"

# The initrd only mounts the disk.
cp "$root/bin/busybox" "$work/early"
{
  echo '#!/busybox sh'
  modprobe -d "$root" -S "$kernel" --show-depends -a virtio_pci virtio_blk crc32c_generic ext4 |
    awk '$1 == "insmod" && !seen[$2]++ { print $2 }' | while read -r module; do
    cp "$module" "$work/early"
    echo "/busybox insmod /${module##*/}"
  done
  echo '/busybox mount -t devtmpfs dev /dev; /busybox mount -t ext4 /dev/vda /root; exec /busybox switch_root /root /sbin/init'
} >"$work/early/init"
chmod +x "$work/early/init"
(cd "$work/early" && find . | cpio --quiet -o -H newc) >"$work/initrd"

mv "$root"/boot/vmlinuz-* "$work/vmlinuz"
mkfs.ext4 -q -d "$root" "$work/disk" 4G >>"$dir.log"
rm -rf --one-file-system "$root" "$work/early" "$dir"
mv "$work" "$dir"
