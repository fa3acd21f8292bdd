# $1 is the command that opens the cluster's ports.
ln -sf org.fedoraproject.FirewallD1.server.policy.choice /usr/share/polkit-1/actions/org.fedoraproject.FirewallD1.policy
cat >/etc/NetworkManager/conf.d/lab.conf <<EOF
[main]
dns=none
[connectivity]
enabled=false
# The lab has given eth0 its address, so NetworkManager would take it for another program's.
[device-eth0]
match-device=interface-name:eth0
managed=true
keep-configuration=no
EOF
systemctl --quiet enable --now firewalld NetworkManager
eval "$1"
