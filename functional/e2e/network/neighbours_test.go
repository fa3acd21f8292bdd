package network

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/netprobe"
	"github.com/clusterd/clusterd/functional/lab"
)

// neighbourhood has a machine of each profile: m1 ufw, m2 nftables, m3 firewalld, m4 docker. Each
// has a member of an overlay network with a route, and a container on a bridge with a published port.
type neighbourhood struct{ *cluster.Cluster }

const (
	// closedPort has a listener on each machine, and no firewall opens it.
	closedPort = "7999"
	// saveRuleset is how most administrators keep their rules.
	saveRuleset = "{ echo flush ruleset; nft list ruleset; } >/etc/nftables.conf"
)

// TestNeighbours restarts and reloads the other programs of ordinary servers.
func TestNeighbours(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "neighbours", Machines: 4, Profiles: []lab.Profile{lab.UFW, lab.Nftables, lab.Firewalld, lab.Docker}})
	for _, step := range []struct {
		name string
		do   func(neighbourhood)
	}{
		{"containers start", neighbourhood.deploys},
		{"neighbours restart", neighbourhood.outlivesRestarts},
		{"a published port is denied", neighbourhood.deniesPublishedPort},
		{"a boot", neighbourhood.boots},
		{"a saved ruleset without containers", neighbourhood.dropsSavedTables},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(neighbourhood{cluster.New(t, c.Lab)}) }) {
			return // each step begins where the one before ended
		}
	}
}

func (n neighbourhood) deploys() {
	const page = "[Service]\nRestart=always\n[Container]\nImage=busybox\nRunInit=yes\nExec=sh -c 'echo %N >/tmp/index.html; exec httpd -f -h /tmp'\n"
	files := map[string]string{"street.network": netprobe.OverlayNetwork}
	for _, m := range n.Running() {
		files["member-"+m+".container"] = page + "Network=street.network\n" + cluster.Pinned(m) + "Route=" + m + ".example.org\nRoutePort=80\n"
		files["yard-"+m+".network"] = "[Network]\n"
		files["plain-"+m+".container"] = page + "Network=yard-" + m + ".network\nPublishPort=8080:80\n" + cluster.Pinned(m)
		n.listens(m)
	}
	n.Ctl("ingress", "enable")
	n.Ctl("apply", "--yes", "--set", "street", n.DirWith(files))
	for _, m := range n.Running() {
		n.works(m, "the start")
		call := "timeout 1 nc 10.77.0.1" + m[1:] + " " + closedPort + " -e true"
		if _, code := n.On(m, "nsrun", "exec", "systemd-plain-"+m, "sh", "-c", call); code == 0 && m != "m4" {
			n.Errorf("a container of %s reaches a port of its machine that the firewall closes", m)
		}
		if log := n.Journal(m, "member-"+m, "plain-"+m); strings.Contains(log, "the bridge") {
			n.Errorf("%s warns of a firewall that is not in the way:\n%s", m, log)
		}
	}
}

func (n neighbourhood) listens(m string) {
	n.Must(m, "systemd-run", "--socket-property=ListenStream="+closedPort, "sleep", "infinity")
}

func (n neighbourhood) prints(machine, after, script, want string) {
	n.Helper()
	n.Eventually(fmt.Sprintf("after %s, %q prints %q on %s", after, script, want, machine), 3*cluster.Soon, func() (string, bool) {
		out, code := n.On(machine, "sh", "-c", script)
		return out, code == 0 && strings.Contains(out, want)
	})
}

// works checks each path from and to a machine, and that its neighbours still do their job.
func (n neighbourhood) works(m, after string) {
	n.Helper()
	other := map[string]string{"m1": "m2", "m2": "m3", "m3": "m4", "m4": "m1"}[m]
	for from, to := range map[string]string{m: other, other: m} {
		const get = "nsrun exec systemd-%[1]s-%[2]s timeout 3 wget -qO- http://%[1]s-%[3]s"
		n.prints(from, after, fmt.Sprintf(get, "member", from, to), "member-"+to)
		n.prints(from, after, fmt.Sprintf(get+".cluster.internal:8080", "plain", from, to), "plain-"+to)
	}
	address := "10.77.0.1" + m[1:]
	for _, backend := range []string{m, other} {
		n.prints(other, after, fmt.Sprintf("curl -sSk -m 3 --resolve %[1]s.example.org:443:%[2]s https://%[1]s.example.org/", backend, address), "member-"+backend)
	}
	switch m {
	case "m1":
		n.prints(m, after, "getent hosts plain-m2.cluster.internal", "10.77.0.12")
		n.prints(m, after, "ip route", "unreachable 10.48.")
	case "m4":
		n.prints(other, after, "curl -sS -m 3 http://"+address+":"+lab.DockerPort, "docker")
	}
	hasFirewall, limit := m != "m4", cluster.Soon
	if hasFirewall {
		limit = 300 * time.Millisecond
	}
	ctx, cancel := context.WithTimeout(n.Context(), limit)
	defer cancel()
	conn, err := n.Lab.Dial(ctx, address+":"+closedPort)
	if err == nil {
		conn.Close()
	}
	if closed := err != nil; closed != hasFirewall {
		n.Errorf("after %s, a call to port %s of %s ends with: %v", after, closedPort, m, err)
	}
}

func (n neighbourhood) outlivesRestarts() {
	const ours = "systemctl restart clusterd-names.socket clusterd-overlay nsrun-firewall"
	around := func(unit string) string { return "systemctl stop " + unit + "; " + ours + "; systemctl start " + unit }
	for _, step := range [][2]string{
		{"m1", "ufw reload"},
		{"m1", "ufw default reject routed; " + around("ufw")},
		{"m1", "iptables-save >/tmp/rules; iptables-restore /tmp/rules"},
		{"m1", "systemctl restart systemd-resolved"},
		{"m1", "systemctl stop systemd-resolved; rm -r /run/systemd/resolve; ip link delete clusterd0; " + around("systemd-resolved")},
		{"m1", `printf '[Match]\nName=!lo\n[Link]\nRequiredForOnline=no\n' >/tmp/all; install -Dm 644 /tmp/all /etc/systemd/network/99-all.network; systemctl restart systemd-networkd`},
		{"m1", "networkctl reload; systemctl restart member-m1 plain-m1"},
		{"m2", "systemctl reload nftables"},
		{"m2", around("nftables")},
		{"m2", "sed -i 's/policy drop;//' /etc/nftables.conf; printf 'add rule inet filter %s reject\n' input forward >>/etc/nftables.conf; systemctl restart nftables"},
		{"m2", "nft list ruleset >/tmp/rules; nft -f /tmp/rules"},
		{"m2", saveRuleset + "; nft -f /etc/nftables.conf"},
		{"m3", "firewall-cmd --reload"},
		{"m3", around("firewalld") + "; firewall-cmd --complete-reload"},
		{"m3", "systemctl restart NetworkManager; nm-online -sq; if nmcli -t device | grep -E '^(nr-|ns[ro]|clusterd)' | grep -v :unmanaged; then false; fi"},
		{"m4", "systemctl restart docker"},
		{"m4", "iptables -F FORWARD; iptables -P FORWARD DROP; " + around("docker")},
	} {
		n.Must(step[0], "sh", "-ec", step[1])
		n.works(step[0], step[1])
	}
}

// deniesPublishedPort has a rule of the forward chain, which also holds for the cluster's machines.
func (n neighbourhood) deniesPublishedPort() {
	const rule = "deny in on eth0 to any port 80"
	n.Must("m1", "sh", "-c", "ufw route "+rule)
	if out, code := n.On("m2", "curl", "-sS", "-m", "1", "http://10.77.0.11:8080"); code == 0 {
		n.Errorf("the port still answers: %s", out)
	}
	n.Must("m1", "sh", "-c", "ufw route delete "+rule)
}

func (n neighbourhood) reboots(m string) {
	n.Helper()
	if err := n.Lab.Kill(m); err != nil {
		n.Fatal(err)
	}
	if err := n.Lab.Start(n.Context(), m); err != nil {
		n.Fatal(err)
	}
	n.listens(m)
}

// boots has resolved and a wide match of networkd on m1, and the saved ruleset on m2.
func (n neighbourhood) boots() {
	for _, m := range []string{"m1", "m2"} {
		n.reboots(m)
		n.works(m, "a boot")
		if after := n.Show(m, "multi-user.target", "After")["After"]; strings.Contains(after, "clusterd") {
			n.Errorf("the boot of %s waits for us: %s", m, after)
		}
		n.Log(n.Must(m, "sh", "-c", "systemd-analyze blame | grep -E 'clusterd|nsrun'"))
	}
}

func (n neighbourhood) dropsSavedTables() {
	n.Ctl("ingress", "enable", "--machines", "m1")
	n.Ctl("destroy", "--yes", "member-m2", "plain-m2")
	const none = "nft list chain inet filter input >/dev/null && ! nft list ruleset | grep -E 'nsrun|clusterd-overlay'"
	n.reboots("m2")
	n.prints("m2", "a boot", none, "")
	n.Must("m2", "systemctl", "reload", "nftables")
	n.prints("m2", "a reload", none, "")
}
