package functional

import (
	"regexp"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestServicesComeToRest: the long-running programs release their memory, and a control machine
// gives up all processors but one. Go's runtime reports both.
func TestServicesComeToRest(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "atrest", Machines: 1})
	services := []string{"clusterd.service", "clusterd-names.service", "nsrun-firewall.service"}
	for _, service := range services {
		const traces = "[Service]\nEnvironment=GODEBUG=gctrace=1,schedtrace=1000\n"
		c.write("m1", "/etc/systemd/system/"+service+".d/trace.conf", traces)
	}
	c.must("m1", "systemctl", "daemon-reload")
	c.must("m1", "systemctl", "restart", "clusterd.service", "clusterd-names.service")
	c.ctl("start", c.file("resting.container", "[Container]\nImage=busybox\nExec=sleep 600\n"))

	reports := func(service, pattern string) {
		t.Helper()
		c.eventually(service+" reports "+pattern, soon, func() (string, bool) {
			journal := c.journal("m1", service)
			return journal, regexp.MustCompile(pattern).MatchString(journal)
		})
	}
	for _, service := range services {
		reports(service, `(?m)\(forced\)$`)
	}
	reports("clusterd.service", `gomaxprocs=1 `)
}
