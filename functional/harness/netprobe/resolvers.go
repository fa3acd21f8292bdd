package netprobe

import (
	"regexp"
	"strings"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// WithResolvers is a container that has the test's resolvers.
const WithResolvers = "[Container]\nImage=busybox\nExec=sleep infinity\nStopSignal=KILL\n" +
	"Volume=/var/lib/resolver:/resolver:ro\n"

// InstallResolvers puts programs on machines that resolve names as Go, glibc and musl do.
func InstallResolvers(c *cluster.Cluster, machines ...string) {
	for _, m := range machines {
		for program, name := range map[string]string{"resolver": "go", "resolver-glibc": "glibc", "resolver-musl": "musl"} {
			c.InstallHelper(m, program, "resolver/"+name)
		}
	}
}

// Resolves checks the addresses that each resolver finds in a container.
func Resolves(c *cluster.Cluster, unit, name, want string) {
	c.Helper()
	c.Eventually(unit+" finds "+name+" at ["+want+"]", cluster.Soon, func() (string, bool) {
		out := c.Ctl("exec", unit, "sh", "-c", "for r in go glibc musl; do /resolver/$r look "+name+"; done")
		return out, strings.Join(IPv4.FindAllString(out, -1), "") == strings.Repeat(want, 3)
	})
}

// IPv4 matches an address in a text.
var IPv4 = regexp.MustCompile(`\d+\.\d+\.\d+\.\d+`)
