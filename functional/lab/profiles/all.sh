# What the scripts of the packages would have done. It runs before the script of each profile.
umask 022
systemd-sysusers
if [ -e /usr/sbin/xtables-nft-multi ]; then
	for program in iptables ip6tables; do
		for verb in "" -save -restore; do ln -sf xtables-nft-multi /usr/sbin/$program$verb; done
	done
fi
# The bus ignores the policies of users that it didn't find at its start.
systemctl try-reload-or-restart dbus.service
