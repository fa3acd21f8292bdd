# $1 is the command that opens the cluster's ports.
install -m 640 /usr/share/ufw/iptables/*.rules /usr/share/ufw/*.init /etc/ufw/
sed 's/^ENABLED=.*/ENABLED=no/' /usr/share/ufw/ufw.conf >/etc/ufw/ufw.conf
eval "$1"
sed -i 's/^ENABLED=.*/ENABLED=yes/' /etc/ufw/ufw.conf

printf '[Resolve]\nFallbackDNS=\n' >/etc/systemd/resolved.conf # the default names public servers
ln -sf ../run/systemd/resolve/stub-resolv.conf /etc/resolv.conf
systemctl --quiet enable --now ufw systemd-networkd systemd-resolved

# As on Ubuntu, needrestart does not ask.
echo '$nrconf{restart} = "a";' >/etc/needrestart/conf.d/automatic.conf
