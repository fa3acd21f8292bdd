package releases

import (
	"strings"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/netprobe"
)

// callsRoutedNames: containers on the ingress machine m1 and on m2 reach a site by its name, verify
// its certificate as the manual says, and meet its guards with the addresses that the manual gives.
func callsRoutedNames(c *cluster.Cluster) {
	c.Ctl("ingress", "enable", "--machines", "m1")
	files := map[string]string{
		"roots.crt":   c.Ctl("ingress", "ca", "--domains=") + "\n",
		"web.network": "[Network]\nDriver=overlay\n",
		"site.container": `[Container]
Image=busybox
Network=web.network
Exec=httpd -f -h /etc
StopSignal=KILL
[X-Cluster]
RoutePort=80
Route=open.site.test
Route=*.apps.test certificate=cluster
Route=loopback.site.test allow=127.0.0.0/8,::1/128
Route=machines.site.test allow=10.77.0.11,10.77.0.12
Route=containers.site.test allow=10.86.0.0/15,10.48.0.0/12
`,
	}
	const asContainer = "200 403 403 200"
	const asMachine = "200 403 200 403"
	callers := map[string]string{"m1-bridge": asContainer, "m1-overlay": asContainer, "m1-host": asMachine,
		"m2-bridge": asMachine, "m2-overlay": asMachine}
	for name := range callers {
		machine, kind, _ := strings.Cut(name, "-")
		files[name+".container"] = netprobe.WithResolvers + "Network=" + strings.Replace(kind, "overlay", "web.network", 1) +
			"\nVolume=./roots.crt:/etc/cluster-roots.crt:ro\nEnvironment=SSL_CERT_FILE=/etc/cluster-roots.crt\n[X-Cluster]\n" +
			"MachineID=" + machine + "\n"
	}
	c.Agreeing("apply", "--yes", "--set", "sites", c.DirWith(files))
	for name, want := range callers {
		netprobe.Resolves(c, name, "open.site.test", "10.77.0.11")
		c.Eventually(name+" gets "+want, cluster.Soon, func() (string, bool) {
			got := c.Ctl("exec", name, "sh", "-c", "for h in open loopback machines containers; do /resolver/go get https://$h.site.test/hosts; done")
			return got, strings.Join(strings.Fields(got), " ") == want
		})
	}
	netprobe.Resolves(c, "m2-overlay", "any.apps.test", "10.77.0.11")

	c.Must("m2", "systemd-run", "--unit=outside", "/var/lib/resolver/go", "serve", "127.0.0.9:53", "192.0.2.1")
	c.Must("m2", "sh", "-c", "echo nameserver 127.0.0.9 >/etc/resolv.conf")
	netprobe.Resolves(c, "m2-bridge", "open.site.test", "192.0.2.1")
	c.Ctl("ingress", "enable", "--resolve-inside", "*.site.test")
	netprobe.Resolves(c, "m2-bridge", "open.site.test", "10.77.0.11")
	netprobe.Resolves(c, "m2-bridge", "mail.site.test", "192.0.2.1")
}
