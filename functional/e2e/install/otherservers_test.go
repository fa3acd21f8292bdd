package install

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/freshlab"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/lab"
)

// joinVPN gives each server 100.64.0.1N/32 on a link with an MTU of 1280, and routes in a table of their
// own, as Tailscale does. OpenSSH carries the packets, and the laptop is the hub.
func joinVPN(f *freshlab.Hosts) {
	f.Must(f.Laptop, "sysctl", "-w", "net.ipv4.ip_forward=1")
	for _, m := range f.Servers {
		f.Must(m, "sh", "-ec", `echo PermitTunnel yes >>/etc/ssh/sshd_config; systemctl restart ssh
			ip tuntap add tun0 mode tun; ip address add 100.64.0.1$0/32 dev tun0; ip link set tun0 mtu 1280 up
			ip route add 100.64.0.0/24 dev tun0 table 52; ip rule add priority 5270 table 52`, m[1:])
		f.Must(f.Laptop, "sh", "-ec", `ip tuntap add tun$0 mode tun user ann
			ip address add 100.64.0.1 peer 100.64.0.1$0 dev tun$0; ip link set tun$0 mtu 1280 up
			systemd-run --uid=ann -p AmbientCapabilities=CAP_NET_ADMIN ssh -N -w $0:0 root@m$0`, m[1:])
		f.Type("ssh -o ConnectTimeout=60 -o HostKeyAlias=" + m + " root@100.64.0.1" + m[1:] + " true")
	}
}

// Only the first command names the VPN. The kernel and its reserves take about 150 MiB of a server's 1 GiB.
func TestTutorialOnSmallServersInAVPN(t *testing.T) {
	cluster.TakeTurn(t)
	f := freshlab.Boot(t, lab.Options{Name: "smallvpn", Keep: *cluster.Keep, Machines: 4, Machine: lab.Kind{Routed: true}})
	for _, m := range f.Servers {
		if err := f.Lab.LimitMemory(m, 850<<20); err != nil {
			t.Fatal(err)
		}
	}
	joinVPN(f)
	typeTutorial(f, t, "100.64.0.", "--acme letsencrypt", f.ServeACME("10.77.0.11"),
		"root@m1.example.org", "--address tun0 root@m1", "root@m4.example.org", "--address tun0 root@m4")
}

// Only the laptop has IPv4. It passes the servers' pulls on to the lab's image registry.
func TestTutorialWithOnlyIPv6(t *testing.T) {
	cluster.TakeTurn(t)
	f := freshlab.Boot(t, lab.Options{Name: "onlysix", Keep: *cluster.Keep, Machines: 4})
	cluster.RunHere(t, "nsenter", "--net="+f.Lab.Netns(), "ip", "address", "add", "fd77::1/64", "dev", "lab0", "nodad")
	for _, m := range append(f.Servers, f.Laptop) {
		f.Must(m, "sh", "-ec", `ip address add fd77::1$0/64 dev eth0 nodad
			sed 's/^10.77.0.1 /fd77::15 /; s/^10.77.0./fd77::/' /etc/hosts >/run/hosts; chmod 644 /run/hosts
			mount --bind /run/hosts /etc/hosts`, m[1:])
	}
	f.Must(f.Laptop, "systemd-run", "--socket-property=ListenStream=5000",
		"/usr/lib/systemd/systemd-socket-proxyd", "10.77.0.1:5000")
	for _, m := range f.Servers {
		f.Must(m, "sh", "-ec", "ip -4 address flush dev eth0; ip -6 route add default via fd77::1")
	}
	f.Answers(freshlab.MachineAdd+"--dry-run --package "+emptyPackage(f)+" root@m1", 0, "it has only IPv6")
	typeTutorial(f, t, "fd77::", "--acme letsencrypt", f.ServeACMEAt("fd77::1", "fd77::11"), "  A   ", "  AAAA")
}

// emptyPackage returns a file on the laptop that is enough for a dry run.
func emptyPackage(f *freshlab.Hosts) string {
	name := fmt.Sprintf("clusterd_%s_%s.deb", packaging.PresentVersion, f.Must("m1", "dpkg", "--print-architecture"))
	f.Write(name, "")
	return name
}

// hardened keeps all further services from making namespaces, but not a login shell.
const hardened = `mkdir -p /etc/systemd/system/service.d
printf '[Service]\nRestrictNamespaces=~pid\n' >/etc/systemd/system/service.d/hardened.conf; systemctl daemon-reload`

// The advice of each message is typed as it is printed.
func TestMachineAddSaysWhatToDo(t *testing.T) {
	cluster.TakeTurn(t)
	f := freshlab.Boot(t, lab.Options{Name: "addadvice", Keep: *cluster.Keep, Machines: 1,
		Machine: lab.Kind{Routed: true}})
	f.Unpack(freshlab.NativeArchive(t, packaging.PresentVersion))
	clone, err := f.Lab.Clone(t.Context(), "m1")
	if err != nil {
		t.Fatal(err)
	}
	f.Type("printf 'Host copy\\nHostName " + clone + "\\nHost *\\nHostKeyAlias m1\\n' >>.ssh/config")
	const addBoth = freshlab.MachineAdd + "root@m1 root@copy"
	advice := func(line string, code int, pattern string) string {
		t.Helper()
		r := f.Tries(line)
		found := regexp.MustCompile(pattern).FindStringSubmatch(r.Stderr)
		if r.Code != code || found == nil {
			t.Fatalf("laptop$ %s: want exit code %d and %s; got %v", line, code, pattern, r)
		}
		return found[1]
	}
	before := f.Must("m1", "sh", "-c", addedState)
	f.Must(clone, "sh", "-c", advice(addBoth, 5, `as a clone does; give it its own: (.*) && reboot`))
	if f.Must("m1", "sh", "-c", addedState) != before {
		t.Error("a command that was refused has changed m1")
	}
	f.Must(clone, "sh", "-c", "ufw disable; sync")
	f.Ctl("lab", "kill", clone)
	f.Ctl("lab", "start", clone)

	f.Must(clone, "sh", "-ec", `iptables -A INPUT -i lo -j ACCEPT; iptables -A INPUT -p tcp --dport 22 -j ACCEPT
		iptables -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT; iptables -P INPUT DROP`)
	f.Must(clone, "sh", "-c", advice(addBoth+" --dry-run", 1, `: on m3: (iptables .*)`))

	f.Must(clone, "sh", "-ec", hardened)
	advice(addBoth, 1, `(root@copy: try a container)`)
	f.Must(clone, "sh", "-ec", "rm -r /etc/systemd/system/service.d; systemctl daemon-reload")
	f.Answers(addBoth, 0, "Machine "+clone+" is in the cluster")

	// A colleague has no alias for the clone.
	f.Type("sed -i '/^Host copy/,+1d' .ssh/config && rm -r .config .local && " + freshlab.MachineAdd + "root@m1")
	f.Answers("clusterctl machine upgrade --all --dry-run | grep -c 'it has "+packaging.PresentVersion+" already'", 0, "2")
}
