//test:inside TestKernelOfDebian12 TestKernelOfDebian13
package kernel

import (
	"fmt"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/functional/lab/ociregistry"
)

// ordinaryServer gives the guest a cable, a network manager, a resolver and a firewall.
const ordinaryServer = `cd /etc/systemd
printf '[NetDev]\nName=uplink\nKind=veth\n[Peer]\nName=visitor\n' >network/uplink.netdev
printf '[Match]\nName=uplink\n[Network]\nAddress=192.0.2.1/24\nIPv6AcceptRA=no\n' >network/uplink.network
printf '[Match]\nName=visitor\n[Network]\nIPv6AcceptRA=no\n' >network/visitor.network
printf '[Resolve]\nFallbackDNS=\n' >resolved.conf
ln -sf ../run/systemd/resolve/stub-resolv.conf /etc/resolv.conf
systemctl enable systemd-networkd systemd-resolved ufw
systemctl restart systemd-networkd systemd-resolved
/usr/lib/systemd/systemd-networkd-wait-online -i uplink
ufw --force enable`

// visitor puts the cable's other end into a namespace, so that its calls pass the firewall.
const visitor = `ip netns add outside; ip link set visitor netns outside
ip -n outside address add 192.0.2.2/24 dev visitor; ip -n outside link set visitor up`

// site serves a file that its job wrote into a pooled volume, without a sync.
const site = `services:
  init:
    image: localhost/site:1
    command: sh -c "echo written by the job >>/data/index.html"
    volumes: ["data:/data"]
  web:
    image: localhost/site:1
    init: true
    restart: always
    command: httpd -f -p 8080 -h /data
    depends_on: {init: {condition: service_completed_successfully}}
    deploy: {update_config: {monitor: 1s}}
    volumes: ["data:/data"]
    x-cluster: {Route: site.example.test, RoutePort: 8080}
  client:
    image: localhost/site:1
    init: true
    restart: always
    command: sleep 100000
    deploy: {update_config: {monitor: 1s}}
volumes:
  data:
    x-cluster: {Copies: 1}
`

const visit = "ip netns exec outside curl -sS -m 20 --cacert /run/ca.crt --resolve site.example.test:443:192.0.2.1 https://site.example.test/"

// TestServerIsInstalled runs in the first boot. The power is cut right after it.
func TestServerIsInstalled(t *testing.T) {
	showJournalOnFailure(t)
	saveImage(t)
	run(t, server, ordinaryServer)
	run(t, server, "dpkg --install /usr/local/share/clusterd_*.deb; "+firewall.UFWCommand(firewall.Services()...))
	// Only the administrator's own work is synced.
	run(t, server, fmt.Sprintf("printf %q >/etc/clusterd/clusterd.conf; systemctl enable clusterd; sync", config))
	run(t, server, "clusterd init --address 192.0.2.1; systemctl start clusterd")
	await(t, server, "clusterctl list-machines", "alive")
	run(t, server, "clusterctl image push /run/site.tar; clusterctl ingress enable")
	run(t, server, "mkdir /run/site; cat >/run/site/compose.yaml <<'EOF'\n"+site+"EOF\nclusterctl apply --yes /run/site")
	checkSite(t)
	run(t, server, "echo copied last >/run/last; clusterctl cp /run/last site-web:/data/")
}

func TestServerAfterPowerCut(t *testing.T) {
	showJournalOnFailure(t)
	await(t, server, "clusterctl list-machines", "alive")
	checkSite(t)
	if got := run(t, server, visit+"last"); got != "copied last" {
		t.Errorf("the file that was copied before the cut has %q", got)
	}

	run(t, server, `clusterctl stop site-web site-client
		echo clusterd clusterd/purge boolean true | debconf-set-selections
		DEBIAN_FRONTEND=noninteractive dpkg --purge clusterd`)
	if left, _ := try(t, server, "{ ip link; ip route; nft list ruleset; losetup; findmnt; ls /run /var/lib; aa-status; } 2>&1 | grep -e clusterd -e nsrun -e nso- -e ^unreachable"); left != "" {
		t.Errorf("the purge left:\n%s", left)
	}
	// The other tests need the programs, and decide themselves which modules are loaded.
	run(t, server, "dpkg --install /usr/local/share/clusterd_*.deb; modprobe -r wireguard")
}

// saveImage writes an image of the guest's busybox to /run/site.tar.
func saveImage(t *testing.T) {
	t.Helper()
	image, err := ociregistry.Image(t.Context(), "/bin/busybox")
	if err == nil {
		err = tarball.WriteToFile("/run/site.tar", name.MustParseReference("localhost/site:1"), image)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func checkSite(t *testing.T) {
	t.Helper()
	run(t, server, "ufw status verbose | grep 'deny (incoming)'; "+visitor)
	const page = "written by the job"
	if got := await(t, server, "clusterctl ingress ca --domains= >/run/ca.crt 2>/dev/null; "+visit, page); got != page {
		t.Errorf("a visitor gets %q, want %q", got, page)
	}
	await(t, server, "clusterctl exec site-client timeout 10 wget -qO- http://web:8080/", page)
	await(t, server, "resolvectl query site-web.cluster.internal", "link: clusterd0")
	await(t, server, "clusterctl exec site-web stat -f -c %t /data", "9123683e") // btrfs
	await(t, server, "clusterctl exec site-web cat /proc/1/attr/current", "nsrun-default (enforce)")
	await(t, server, "clusterctl status", "all is well")
}

func showJournalOnFailure(t *testing.T) {
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := try(t, server, "journalctl -b -n 80 --no-pager; systemctl list-jobs")
			t.Log(out)
		}
	})
}
