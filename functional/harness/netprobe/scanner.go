package netprobe

import (
	"fmt"
	"maps"
	"net/netip"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// Scanner calls TCP ports from one place, and returns what knock prints.
type Scanner func(addresses []string) string

// FromOutside is a host of the machines' network that is not in the cluster.
func FromOutside(c *cluster.Cluster) Scanner {
	return func(addresses []string) string {
		knock := needs.Built(c, "bin/helpers/knock", "lab-helpers")
		out, err := exec.Command("nsenter", append([]string{"--net=" + c.Lab.Netns(), knock}, addresses...)...).Output()
		c.Check(err)
		return string(out)
	}
}

// FromContainer is a container on a machine's own bridge, which belongs to no application.
func FromContainer(c *cluster.Cluster, machine string) Scanner {
	c.InstallHelper(machine, "knock", "knock")
	c.Must(machine, "nsrun", "pull", "busybox") // whose messages are no answers
	run := []string{"nsrun", "run", "--rm", "--volume=/var/lib/knock:/knock:ro", "busybox", "/knock"}
	return func(addresses []string) string { return c.Must(machine, slices.Concat(run, addresses)...) }
}

var wholeNumber = regexp.MustCompile(`\b\d{2,5}\b`)

// possiblePorts returns each number that a running machine's listeners or address translations name. No
// other port can answer, and a firewall that drops packets makes a scan of all ports slow.
func possiblePorts(c *cluster.Cluster) (ports []int) {
	const list = "ss -Hltn | awk '{print $4}' | sed 's/.*://'; nft list ruleset 2>/dev/null | grep -i 'dnat\\| : '; true"
	for _, m := range c.Running() {
		for _, text := range wholeNumber.FindAllString(c.Must(m, "sh", "-c", list), -1) {
			if port, _ := strconv.Atoi(text); port > 0 && port < 1<<16 {
				ports = append(ports, port)
			}
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// isPortOfCluster also holds for the ingress, ssh, and the container of the profile for docker.
func isPortOfCluster(port int) bool {
	return slices.Contains([]string{"22", "80", "443", lab.DockerPort}, strconv.Itoa(port)) || port >= 7421 && port <= 7428
}

// Scan returns the sorted ports that answer on each running machine, without those of the cluster.
func Scan(c *cluster.Cluster, from Scanner) map[string][]int {
	c.Helper()
	machines := map[netip.Addr]string{}
	var addresses []string
	ports := possiblePorts(c)
	for _, m := range c.Running() {
		machines[netip.MustParseAddr(cluster.LabAddress(m))] = m
		for _, port := range ports {
			addresses = append(addresses, cluster.LabAddress(m)+":"+strconv.Itoa(port))
		}
	}
	answers := strings.Fields(from(addresses))
	if len(answers) == 0 {
		c.Fatal("not even the cluster's own ports answer the scan")
	}
	open := map[string][]int{}
	for _, answer := range answers {
		if at := netip.MustParseAddrPort(answer); !isPortOfCluster(int(at.Port())) {
			open[machines[at.Addr()]] = append(open[machines[at.Addr()]], int(at.Port()))
		}
	}
	for _, ports := range open {
		slices.Sort(ports)
	}
	return open
}

// Admit opens TCP ports for good, if the machine's profile has a firewall for incoming connections.
func Admit(c *cluster.Cluster, machine string, profile lab.Profile, ports ...string) {
	c.Helper()
	scripts := map[lab.Profile]string{
		lab.UFW:       "ufw allow PORT/tcp",
		lab.Nftables:  "sed -i '/hook input/a tcp dport PORT accept' /etc/nftables.conf; systemctl reload nftables",
		lab.Firewalld: "firewall-cmd --permanent --add-port=PORT/tcp; firewall-cmd --reload",
	}
	for _, port := range ports {
		c.Script(machine, strings.ReplaceAll(scripts[profile], "PORT", port)+"\nsync")
	}
}

// ComesToFind repeats a scan until the wanted ports answer on each machine.
func ComesToFind(c *cluster.Cluster, what string, from Scanner, want map[string][]int) {
	c.Helper()
	c.Eventually(fmt.Sprint("from ", what, ", the ports ", want, " answer"), cluster.Failover, func() (string, bool) {
		open := Scan(c, from)
		for m, ports := range open {
			if slices.ContainsFunc(ports, func(port int) bool { return !slices.Contains(want[m], port) }) {
				c.Fatalf("from %s, %v answer on %s; want only %v", what, ports, m, want[m])
			}
		}
		return fmt.Sprint(open), maps.EqualFunc(open, want, slices.Equal)
	})
}

// OnSharedBridge returns where the sites in some containers of a machine listen.
func OnSharedBridge(c *cluster.Cluster, machine string, units ...string) (addresses []string) {
	const ownAddress = "ip -4 -o address show eth0 | awk -F'[ /]+' '{print $4}'"
	for _, name := range units {
		c.Eventually(name+" runs on "+machine, cluster.Failover, func() (string, bool) {
			out, code := c.On(machine, cluster.InContainer(name, "sh", "-c", "wget -qO/dev/null localhost:8080 && "+ownAddress)...)
			if code == 0 {
				addresses = append(addresses, strings.TrimSpace(out)+":8080")
			}
			return out, code == 0
		})
	}
	return addresses
}
