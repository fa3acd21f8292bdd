package install

import (
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/lab"
)

// footprint lists what a purge must leave as it was. /run/clusterd and the tmpfs in it are the
// lab's own, and systemd keeps the directories named private.
const footprint = `{
	ip -o link | cut -d: -f2; ip -o -4 address | awk '{ print $2, $4 }'; ip -4 route show table all; ip rule; ip -6 rule
	nft --stateless list ruleset 2>/dev/null
	grep . /proc/sys/net/ipv[46]/conf/*/forwarding
	findmnt -rn -o TARGET
	find /run/systemd/system /run/clusterd /run/wireguard 2>/dev/null
	find /run /etc /var/lib /var/cache /usr/bin /usr/lib/clusterd /usr/lib/firewalld '(' -name '*clusterd*' -o -name '*nsrun*' ')' 2>/dev/null
	systemctl list-units --plain --no-legend 'cluster*' 'nsrun*' 'site*' 'ingress*' | tr -s ' '
	cat /proc/[0-9]*/comm 2>/dev/null | grep -e clusterd -e nsrun
} | grep -v '^/run/clusterd/units$'`

const purgeWithYes = "echo yes | DEBIAN_FRONTEND=teletype script -qec 'dpkg --purge clusterd' /dev/null"

// zoneKeepsServices checks firewalld's zone after a removal, and then takes our services out of it.
// firewalld acts on changed files after five seconds, in their order, so a later file shows when it has.
const zoneKeepsServices = `
	echo '<service/>' >/etc/firewalld/services/later.xml
	timeout 60 sh -c 'until firewall-cmd --permanent --get-services | grep -qw later; do sleep 1; done'
	firewall-cmd --reload; firewall-cmd --query-service=clusterd; firewall-cmd --query-service=clusterd-ingress
	rm /etc/firewalld/services/clusterd*.xml; ` + leaveZones

const leaveZones = "sed -i /clusterd/d /etc/firewalld/zones/*.xml; firewall-cmd --reload"

func withFirewalld(script string) string {
	return "if test -e /run/firewalld; then " + script + "; fi"
}

func TestPurgeLeavesTheMachineAsItWas(t *testing.T) {
	cluster.TakeTurn(t)
	deb := packaging.Pack(t, cluster.Bin, packaging.PresentVersion)
	all := cluster.Boot(t, cluster.Servers(lab.Options{Name: "purge", Bare: true, Profiles: []lab.Profile{lab.UFW, lab.Nftables, lab.Firewalld}}))
	for _, row := range []struct{ name, machine, removal string }{
		{"removed, stopped and purged, beside ufw", "m1", "dpkg --remove clusterd; systemctl stop site-web; " + purgeWithYes},
		{"purged while a container runs, beside nftables", "m2", purgeWithYes + ` | grep 'site-web.*cleanup --data'
			curl -sf http://10.77.0.12:8081/; systemctl stop site-web; /var/lib/clusterd-removed/cleanup --data`},
		{"beside firewalld, whose zone names our services", "m3", "clusterctl stop site-web; " + purgeWithYes + zoneKeepsServices},
	} {
		t.Run(row.name, func(t *testing.T) {
			c, m := cluster.New(t, all.Lab), row.machine
			packaging.Clean(c, m)
			c.Must(m, "sh", "-c", "rm -r /etc/clusterd /usr/bin/clusterd-* /usr/lib/firewalld/zones/clusterd.xml; "+withFirewalld(leaveZones))
			for name := range firewall.Files() {
				c.Must(m, "rm", "-f", "/"+name)
			}
			c.Bring(m, "deb", deb)
			c.Must(m, "systemd-run", "--unit=clusterd-of-the-administrator", "sleep", "infinity")
			before := strings.Split(c.Must(m, "sh", "-c", footprint), "\n")
			c.Pipe(m, []byte(packaging.EveryFeature), `set -e; mkdir /root/site; cat >/root/site/compose.yaml
				dpkg --install /root/deb; `+withFirewalld(firewall.FirewalldCommand(firewall.Services()...))+`
				clusterd init; systemctl enable --now clusterd; clusterctl token create >/dev/null
				clusterctl ingress enable --address 10.77.0.100/24; clusterctl apply --yes /root/site
				mountpoint /var/lib/nsrun/pool; ip link show clusterd-wg`)
			said := c.Must(m, "sh", "-ec", row.removal)
			after := strings.Split(c.Must(m, "sh", "-c", footprint), "\n")
			if left, lost := linesNotIn(after, before), linesNotIn(before, after); left != "" || lost != "" {
				t.Errorf("left behind:\n%s\nlost:\n%s\nthe removal said:\n%s", left, lost, said)
			}
		})
	}
}

func linesNotIn(lines, others []string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(lines), func(l string) bool { return slices.Contains(others, l) }), "\n")
}

// The manual of earlier releases had our links put into the zone trusted.
func TestInstallKeepsTheAdministratorsZones(t *testing.T) {
	cluster.TakeTurn(t)
	deb := packaging.Pack(t, cluster.Bin, packaging.PresentVersion)
	c := cluster.Boot(t, lab.Options{Name: "zones", Machines: 1, Bare: true, Profiles: []lab.Profile{lab.Firewalld}})
	packaging.Clean(c, "m1")
	c.Bring("m1", "deb", deb)
	c.Must("m1", "sh", "-exc", `rm /usr/lib/firewalld/zones/clusterd.xml; firewall-cmd --reload
		firewall-cmd --permanent --zone=trusted --add-interface=nso-+ --add-interface=clusterd-wg
		dpkg --install /root/deb; firewall-cmd --check-config; firewall-cmd --reload
		test $(firewall-cmd --get-zone-of-interface=nso-+) = trusted
		test $(firewall-cmd --get-zone-of-interface=nsr+) = clusterd
		dpkg --remove clusterd; firewall-cmd --check-config; firewall-cmd --reload`)
}
