package machines

import (
	"regexp"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestServicesComeToRest: the long-running programs release their memory, and a control machine
// gives up all processors but one. Go's runtime reports both.
func TestServicesComeToRest(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "atrest", Machines: 1})
	services := []string{"clusterd.service", "clusterd-names.service", "nsrun-firewall.service"}
	for _, service := range services {
		const traces = "[Service]\nEnvironment=GODEBUG=gctrace=1,schedtrace=1000\n"
		c.Write("m1", "/etc/systemd/system/"+service+".d/trace.conf", traces)
	}
	c.Must("m1", "systemctl", "daemon-reload")
	c.Must("m1", "systemctl", "restart", "clusterd.service", "clusterd-names.service")
	c.Ctl("start", c.File("resting.container", "[Container]\nImage=busybox\nExec=sleep 600\n"))

	reports := func(service, pattern string) {
		t.Helper()
		c.Eventually(service+" reports "+pattern, cluster.Soon, func() (string, bool) {
			journal := c.Journal("m1", service)
			return journal, regexp.MustCompile(pattern).MatchString(journal)
		})
	}
	for _, service := range services {
		reports(service, `(?m)\(forced\)$`)
	}
	reports("clusterd.service", `gomaxprocs=1 `)
}
