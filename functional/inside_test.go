package functional

import (
	"strings"
)

// withResolvers is a container that has the test's resolvers.
const withResolvers = "[Container]\nImage=busybox\nExec=sleep infinity\nStopSignal=KILL\nVolume=/var/lib/resolver:/resolver:ro\n"

func (c *cluster) installResolvers(machines ...string) {
	for _, m := range machines {
		for program, name := range map[string]string{"resolver": "go", "resolver-glibc": "glibc", "resolver-musl": "musl"} {
			c.installHelper(m, program, "resolver/"+name)
		}
	}
}

// resolves checks the addresses that each resolver finds in a container.
func (c *cluster) resolves(unit, name, want string) {
	c.Helper()
	c.eventually(unit+" finds "+name+" at ["+want+"]", soon, func() (string, bool) {
		out := c.ctl("exec", unit, "sh", "-c", "for r in go glibc musl; do /resolver/$r look "+name+"; done")
		return out, strings.Join(ipv4.FindAllString(out, -1), "") == strings.Repeat(want, 3)
	})
}

// callsRoutedNames: containers on the ingress machine m1 and on m2 reach a site by its name, verify
// its certificate as the manual says, and meet its guards with the addresses that the manual gives.
func (c *cluster) callsRoutedNames() {
	c.ctl("ingress", "enable", "--machines", "m1")
	files := map[string]string{
		"roots.crt":   c.ctl("ingress", "ca", "--domains=") + "\n",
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
	const asContainer, asMachine = "200 403 403 200", "200 403 200 403"
	callers := map[string]string{"m1-bridge": asContainer, "m1-overlay": asContainer, "m1-host": asMachine, "m2-bridge": asMachine, "m2-overlay": asMachine}
	for name := range callers {
		machine, kind, _ := strings.Cut(name, "-")
		files[name+".container"] = withResolvers + "Network=" + strings.Replace(kind, "overlay", "web.network", 1) +
			"\nVolume=./roots.crt:/etc/cluster-roots.crt:ro\nEnvironment=SSL_CERT_FILE=/etc/cluster-roots.crt\n[X-Cluster]\nMachineID=" + machine + "\n"
	}
	c.agreeing("apply", "--yes", "--set", "sites", c.dir(files))
	for name, want := range callers {
		c.resolves(name, "open.site.test", "10.77.0.11")
		c.eventually(name+" gets "+want, soon, func() (string, bool) {
			got := c.ctl("exec", name, "sh", "-c", "for h in open loopback machines containers; do /resolver/go get https://$h.site.test/hosts; done")
			return got, strings.Join(strings.Fields(got), " ") == want
		})
	}
	c.resolves("m2-overlay", "any.apps.test", "10.77.0.11")

	c.must("m2", "systemd-run", "--unit=outside", "/var/lib/resolver/go", "serve", "127.0.0.9:53", "192.0.2.1")
	c.must("m2", "sh", "-c", "echo nameserver 127.0.0.9 >/etc/resolv.conf")
	c.resolves("m2-bridge", "open.site.test", "192.0.2.1")
	c.ctl("ingress", "enable", "--resolve-inside", "*.site.test")
	c.resolves("m2-bridge", "open.site.test", "10.77.0.11")
	c.resolves("m2-bridge", "mail.site.test", "192.0.2.1")
}
