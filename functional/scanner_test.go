package functional

import (
	"net/netip"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// scanner calls TCP ports from one place, and returns what knock prints.
type scanner func(addresses []string) string

// fromOutside is a host of the machines' network that is not in the cluster.
func (c *cluster) fromOutside(addresses []string) string {
	knock := needs.Built(c, "../bin/helpers/knock", "lab-helpers")
	out, err := exec.Command("nsenter", append([]string{"--net=" + c.lab.Netns(), knock}, addresses...)...).Output()
	c.check(err)
	return string(out)
}

// fromContainer is a container on a machine's own bridge, which belongs to no application.
func (c *cluster) fromContainer(machine string) scanner {
	c.installHelper(machine, "knock", "knock")
	c.must(machine, "nsrun", "pull", "busybox") // whose messages are no answers
	run := []string{"nsrun", "run", "--rm", "--volume=/var/lib/knock:/knock:ro", "busybox", "/knock"}
	return func(addresses []string) string { return c.must(machine, slices.Concat(run, addresses)...) }
}

var wholeNumber = regexp.MustCompile(`\b\d{2,5}\b`)

// possiblePorts returns each number that a running machine's listeners or address translations name. No
// other port can answer, and a firewall that drops packets makes a scan of all ports slow.
func (c *cluster) possiblePorts() (ports []int) {
	const list = "ss -Hltn | awk '{print $4}' | sed 's/.*://'; nft list ruleset 2>/dev/null | grep -i 'dnat\\| : '; true"
	for _, m := range c.running() {
		for _, text := range wholeNumber.FindAllString(c.must(m, "sh", "-c", list), -1) {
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

// scan returns the sorted ports that answer on each running machine, without those of the cluster.
func (c *cluster) scan(from scanner) map[string][]int {
	c.Helper()
	machines := map[netip.Addr]string{}
	var addresses []string
	ports := c.possiblePorts()
	for _, m := range c.running() {
		machines[netip.MustParseAddr(labAddress(m))] = m
		for _, port := range ports {
			addresses = append(addresses, labAddress(m)+":"+strconv.Itoa(port))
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

// admit opens TCP ports for good, if the machine's profile has a firewall for incoming connections.
func (c *cluster) admit(machine string, profile lab.Profile, ports ...string) {
	c.Helper()
	scripts := map[lab.Profile]string{
		lab.UFW:       "ufw allow PORT/tcp",
		lab.Nftables:  "sed -i '/hook input/a tcp dport PORT accept' /etc/nftables.conf; systemctl reload nftables",
		lab.Firewalld: "firewall-cmd --permanent --add-port=PORT/tcp; firewall-cmd --reload",
	}
	for _, port := range ports {
		c.script(machine, strings.ReplaceAll(scripts[profile], "PORT", port)+"\nsync")
	}
}
