# Prints facts as lines of "key value", and changes nothing.
set +e
has() { command -v "$1" >/dev/null; }
echo "id $(cat /etc/machine-id)"
echo "boot $(cat /proc/sys/kernel/random/boot_id)"
echo "hostname $(uname -n)"
echo "system $(. /etc/os-release && echo "$PRETTY_NAME")"
[ -d /run/systemd/system ] && systemctl --version | head -n 1
if has dpkg && has apt-get; then
	echo "format deb"
	echo "arch $(dpkg --print-architecture)" # a 64-bit kernel may run a 32-bit system
	dpkg-query -W -f '${db:Status-Status} ${Version}\n' clusterd
else
	echo "arch $(uname -m)"
	if has rpm && has dnf; then
		echo "format rpm"
		echo "verifies $(rpm --eval '%{?_pkgverify_level}')"
		rpm -q --qf 'installed %{VERSION}\n' clusterd
	fi
fi
df -Pk /usr /var/lib /var/cache | while read -r _ _ _ free _; do echo "free $free"; done | tail -n +2
sed -n 's/^ *"\(cluster\|machine\)": "\(.*\)",$/\1 \2/p' /var/lib/clusterd/identity.json
echo "service $(systemctl is-active clusterd.service)"
has btrfs || echo "lacks btrfs-progs"
has restic || echo "lacks restic"
[ -e /etc/ssl/certs/ca-certificates.crt ] || [ -d /etc/pki/ca-trust ] || echo "lacks ca-certificates"
ufw status | grep -q '^Status: active' && echo "firewall ufw"
systemctl -q is-active firewalld.service && echo "firewall firewalld"
ip -o address show up scope global | grep -v 'temporary\|deprecated\|: lo ' | while read -r _ link _ address _; do echo "address $link $address"; done
{ ip -4 route show default; ip -6 route show default; } | sed -n 's/.* dev \([^ ]*\).*/uplink \1/p'
ss -Hlntup | while read -r protocol _ _ _ address _ users; do echo "listens ${address##*:}/$protocol $users"; done
true
