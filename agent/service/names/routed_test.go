package names

import (
	"fmt"
	"net"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress/inside"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

const edge = "198.51.100.1"

// withRoutes has an ingress at these addresses. Outside DNS has only the names below corp.example.
func withRoutes(t *testing.T, patterns []string, addresses ...string) *rig {
	r := newRig(t)
	var hosts []string
	for _, host := range []route.Host{"login.site.example", "site.example", "*.apps.example", "git.corp.example", "*.corp.example", "*.lab.corp.example"} {
		hosts = append(hosts, inside.Digest(host))
	}
	slices.Sort(hosts)
	r.directory.change(func() {
		r.directory.ingress = map[string]*api.IngressNames{inside.HostsName: {Hosts: hosts, Inside: patterns}, inside.MachinesName: {Addresses: addresses}}
	})
	for _, name := range []string{inside.HostsName, inside.MachinesName} {
		_, err := r.cache.Lookup(t.Context(), name, true)
		must(t, err)
	}
	return r
}

// useServers replaces the machine's resolv.conf.
func (r *rig) useServers(text string) {
	must(r.t, os.WriteFile(r.resolv, []byte(text), 0o644))
	must(r.t, os.Chtimes(r.resolv, time.Time{}, time.Unix(1, 0)))
}

func TestRoutedNameWithoutAnOutsideAddress(t *testing.T) {
	r := withRoutes(t, nil, edge)
	r.expect(
		"login.site.example. A: "+edge, "LOGIN.Site.example. A: "+edge, "site.example. A: "+edge, "x.apps.example. A: "+edge,
		"login.site.example. AAAA: NOERROR", "login.site.example. HTTPS: NOERROR", // musl gives up at NXDOMAIN
		"login.site.example. MX: NXDOMAIN", "login.site.example. TXT: NXDOMAIN",
		"other.site.example. A: NXDOMAIN", "x.y.apps.example. A: NXDOMAIN",
	)
	if got := summary(r.ask("tcp", "login.site.example.", dns.TypeA).Answer); got != edge {
		t.Errorf("over TCP: %s", got)
	}
}

func TestRoutedNameKeepsItsOutsideAddress(t *testing.T) {
	r := withRoutes(t, nil, edge)
	r.expect("git.corp.example. A: "+stranger, "nas.lab.corp.example. A: "+stranger)
	r.useServers("")
	r.expect("git.corp.example. A: SERVFAIL", "nas.lab.corp.example. A: SERVFAIL", "login.site.example. A: "+edge)
}

func TestRoutedNameThatIsResolvedInside(t *testing.T) {
	withRoutes(t, []string{inside.All}, edge).expect(
		"git.corp.example. A: "+edge, "git.corp.example. AAAA: NOERROR", "git.corp.example. HTTPS: NOERROR",
		"git.corp.example. MX: "+stranger, "git.corp.example. TXT: "+stranger,
		"nas.lab.corp.example. A: "+edge,
		"nas.corp.example. A: "+stranger, // the short name nas, with the search domain
	)
}

func TestRoutedNameWhileOutsideDNSIsSilent(t *testing.T) {
	t.Parallel()
	r := withRoutes(t, nil, edge)
	silent, err := net.ListenPacket("udp", "127.0.0.10:"+r.server.others.port)
	must(t, err)
	defer silent.Close()
	r.useServers("nameserver 127.0.0.10\n")
	r.expect("login.site.example. A: " + edge)
}

func TestRoutedNamesAreKeptForAnOutage(t *testing.T) {
	r := withRoutes(t, nil, edge)
	r.cache.forget(time.Now().Add(2 * forgetAfter))
	r.directory.change(func() { r.directory.away = true })
	r.expect("login.site.example. A: " + edge)
}

func TestChoiceOfIngressMachines(t *testing.T) {
	withRoutes(t, nil, edge, "127.0.0.1").expect("login.site.example. A: 127.0.0.1") // the only address that every test machine has
	withRoutes(t, nil, "2001:db8::1").expect("login.site.example. A: NOERROR", "login.site.example. AAAA: 2001:db8::1")
	withRoutes(t, []string{inside.All}).expect("git.corp.example. A: " + stranger) // all are dead
	var many []string
	for i := range 100 {
		many = append(many, fmt.Sprint("198.51.100.", i))
	}
	if m := withRoutes(t, nil, many...).ask("udp", "login.site.example.", dns.TypeA); len(m.Answer) != ingressAddressesMax {
		t.Errorf("of many machines: %v", m)
	}
}

func TestWhoGetsNoRoutedNames(t *testing.T) {
	r := withRoutes(t, []string{inside.All}, edge)
	if r.server.policyFor(t.Context(), new(dns.Msg).SetQuestion("site.example.", dns.TypeA), Near) != inside.Never {
		t.Error("the machine's own programs do")
	}
	r.putOverlay("shop.network", asContainer, "~login.site.example=10.48.7.1")
	r.expect("login.site.example. A: 10.48.7.1")
	must(t, os.WriteFile(r.attached, []byte("127.0.0.1 shop.network internal=yes\n"), 0o644))
	r.expect("x.apps.example. A: NXDOMAIN")
}
