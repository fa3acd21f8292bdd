package ingress

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/netprobe"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestCallersInsideTheCluster: allow= admits only the containers that it names, and a copy has no short
// name of another set.
func TestCallersInsideTheCluster(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "insidecallers", Machines: 2})
	netprobe.InstallResolvers(c, "m1", "m2")
	c.Ctl("ingress", "enable", "--machines", "m1")
	const site = "[Container]\nImage=busybox\nNetwork=web.network\nExec=httpd -f -h /etc\nStopSignal=KILL\n" +
		"[X-Cluster]\nRoutePort=80\nRoute=open.site.test\nRoute=wide.site.test allow=10.0.0.0/8\n" +
		"Route=containers.site.test allow=10.0.0.0/8,10.86.0.0/15,10.48.0.0/12\n" +
		"Route=machines.site.test allow=10.77.0.0/24,10.77.0.11,10.77.0.12\n"
	files := map[string]string{
		"roots.crt":      c.Ctl("ingress", "ca", "--domains=") + "\n",
		"web.network":    "[Network]\nDriver=overlay\n",
		"site.container": site,
		"mail.service":   "[Service]\nExecStart=sleep infinity\n[X-Cluster]\nName=sites-mail\nMachineID=m2\n",
	}
	// The answers of open, wide, containers and machines, in this order.
	const asContainer = "200 403 200 403"
	const asMachine = "200 403 403 200"
	callers := map[string]string{
		"m1-bridge": asContainer, "m1-overlay": asContainer, "m1-host": asMachine, "m2-bridge": asMachine,
	}
	for name := range callers {
		machine, kind, _ := strings.Cut(name, "-")
		files[name+".container"] = netprobe.WithResolvers + "Network=" + strings.Replace(kind, "overlay", "web.network", 1) +
			"\nVolume=./roots.crt:/etc/cluster-roots.crt:ro\nEnvironment=SSL_CERT_FILE=/etc/cluster-roots.crt\n" +
			"[X-Cluster]\nMachineID=" + machine + "\n"
	}
	c.Ctl("apply", "--yes", "--set", "sites", "--unprotect=wide.site.test,containers.site.test,machines.site.test",
		c.DirWith(files))
	const client = netprobe.WithResolvers + "Environment=SMTP=mail:25\n[X-Cluster]\nMachineID=m2\n"
	copied := c.DirWith(map[string]string{"client.container": client})
	c.Ctl("apply", "--yes", "--as", "new", copied)
	netprobe.Resolves(c, "new-client", "sites-mail", "10.77.0.12")
	netprobe.Resolves(c, "new-client", "mail", "")
	netprobe.Resolves(c, "new-client", "mail.cluster.internal", "")

	gets := func(caller, want string) {
		t.Helper()
		c.Eventually(caller+" gets "+want, cluster.Soon, func() (string, bool) {
			got := c.Ctl("exec", caller, "sh", "-c", "for h in open wide containers machines; do /resolver/go get https://$h.site.test/hosts; done")
			return got, strings.Join(strings.Fields(got), " ") == want
		})
	}
	for caller, want := range callers {
		gets(caller, want)
	}
}
