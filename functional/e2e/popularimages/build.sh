# build.sh DIR [BASE ONLY]: makes DIR, a directory with a layer of an image, layer.tar, and its digest.
#
# Without BASE that is Debian, also as the directory root. With it, it is what the commands
# on standard input add to Debian or, when ONLY names a directory, what they put there.
#
# It runs as root with mounts and processes of its own, which end with it. The system's
# own apt says where packages come from.
set -eu
[ ! -e "$1" ] || exit 0 # another run has made it since
new=$1.new base=${2:-} only=${3:-} apt=${1%/*}/apt
. /etc/os-release
rm -rf "$new"
mkdir -p "$new" "$apt/lists" "$apt/cache"
cd "$new"

sources() { apt-get indextargets --format 'deb $(REPO_URI) $(RELEASE) $(COMPONENT)' 'Created-By: Packages' "Origin: $ID"; }
[ -n "$(sources)" ] || apt-get update # a new machine knows nothing of its sources yet
eval "$(apt-config shell http_proxy Acquire::http::Proxy https_proxy Acquire::https::Proxy)"
export http_proxy="${http_proxy-}" https_proxy="${https_proxy-}"

debian() {
	mkdir -p root/etc/dpkg/dpkg.cfg.d
	cat >root/etc/dpkg/dpkg.cfg.d/image <<-'END'
		force-unsafe-io
		path-exclude /usr/share/doc/*
		path-exclude /usr/share/locale/*
		path-exclude /usr/share/man/*
	END
	debootstrap --variant=minbase --include=ca-certificates "$VERSION_CODENAME" root "$(sources | awk -v s="$VERSION_CODENAME" '$3 == s { print $2; exit }')"
	printf '#!/bin/sh\nexit 101\n' >root/usr/sbin/policy-rc.d # no service starts while packages are installed
	chmod 755 root/usr/sbin/policy-rc.d
	rm -rf root/var/cache/apt/* root/var/lib/apt/lists/* root/usr/share/doc/* root/usr/share/locale/* root/usr/share/man/*
	: >root/etc/hosts
	: >root/etc/resolv.conf
	: >root/etc/hostname
}

# above runs the commands in an overlay on the base. What they need only while they run lies in /dev.
above() {
	mkdir -m 755 up work root
	mount -t overlay overlay -o "lowerdir=$base/root,upperdir=up,workdir=work" root
	mount -t proc proc root/proc
	mount -t tmpfs -o mode=755 tmpfs root/dev
	ln -s /proc/self/fd root/dev/fd
	for d in null zero full random urandom; do
		: >"root/dev/$d"
		mount --bind "/dev/$d" "root/dev/$d"
	done
	mount --bind /etc/resolv.conf root/etc/resolv.conf
	mount --bind "$apt/lists" root/var/lib/apt/lists
	mount --bind "$apt/cache" root/var/cache/apt
	sources >root/dev/sources.list
	{ apt-config dump | grep '^Acquire::' || :; echo 'Dir::Etc::SourceList "/dev/sources.list";'; } >root/dev/apt.conf
	{ cat <<'END'; cat; } >root/dev/steps
packages() { apt-get install -y --no-install-recommends "$@"; }

# entry USER DIR [COMMAND]: an entry point like those of the official images: as root it gives
# DIR to USER and goes on as USER, with COMMAND and then with what the container is to run.
entry() {
	mkdir -p "$2"
	chown "$1:" "$2"
	cat >/entry.sh <<-EOS
		#!/bin/sh
		set -e
		cd $2
		if [ "\$(id -u)" = 0 ]; then
			chown -R $1: .
			exec gosu $1 "\$0" "\$@"
		fi
		${3:-}
		exec "\$@"
	EOS
	chmod 755 /entry.sh
}
[ -n "$(find /var/cache/apt/updated -mmin -60 2>/dev/null)" ] || { apt-get update; touch /var/cache/apt/updated; }
END
	APT_CONFIG=/dev/apt.conf DEBIAN_FRONTEND=noninteractive chroot root sh -eux /dev/steps </dev/null
	umount -R root
	# A deleted file, as an overlay has it, becomes what it is in an image. A directory that was
	# deleted and made again would show its old files, too: empty it instead.
	find up -type c | while read -r f; do
		rm "$f"
		: >"${f%/*}/.wh.${f##*/}"
	done
}

if [ -z "$base" ]; then debian; else above; fi
from=root
[ -z "$base" ] || from=up$only
tar --numeric-owner --xattrs --xattrs-include=security.capability -C "$from" -cf layer.tar .
sha256sum <layer.tar | cut -c1-64 >digest
[ -z "$base" ] || rm -rf up work root
mv "$new" "$1"
