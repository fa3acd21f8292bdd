package names

import (
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/clusterd/clusterd/registry/api"
)

// withSets has production's db and cache, and the db of the set s, which is up or down.
func withSets(t *testing.T, leftOut string) *rig {
	r := newRig(t)
	r.directory.change(func() {
		r.directory.places["db"] = []api.Place{{Unit: "db@2.service", Address: "10.0.0.8"}}
		r.directory.places["cache"] = []api.Place{{Unit: "cache.service", Address: "10.0.0.8"}}
		r.directory.places["s-db"] = []api.Place{{Unit: "s-db@2.service", Address: "10.0.0.9", LeftOut: leftOut}}
		r.directory.aliases = map[string][]string{api.NetworkName("s-net"): {"s-cache"}, "set:s": {"cache", "db"}}
	})
	return r
}

func TestContainerOfASet(t *testing.T) {
	for leftOut, want := range map[string]string{"": "10.0.0.9", "it is failed": "NOERROR"} {
		r := withSets(t, leftOut)
		r.expect("db. A: 10.0.0.8")
		must(t, os.WriteFile(r.attached, []byte("127.0.0.1 s-net set=s\n"), 0o644))
		r.expect("db. A: "+want, "2.db. A: "+want, "db.cluster.internal. A: "+want, "s-db. A: "+want,
			"cache. A: NOERROR", // its set's container of that name is down
			"cache.cluster.internal. A: 10.0.0.8")
	}
}

func TestServiceOfASet(t *testing.T) {
	const in = ".s.in-set.cluster.internal. A: "
	withSets(t, "it is failed").expect(
		"db"+in+"NOERROR", "db.corp.example. A: NOERROR", "db.cluster.internal"+in+"NOERROR",
		"wiki"+in+"NXDOMAIN", "wiki.corp.example. A: "+stranger,
		"example.org"+in+"NXDOMAIN", "example.org.corp.example. A: NXDOMAIN",
	)
	r := withSets(t, "")
	for name, want := range map[string]string{"db": "s-db", "2.db.cluster.internal": "2.s-db", "cache": "cache"} {
		m := r.ask("udp", name+".s.in-set.cluster.internal.", dns.TypeA)
		if len(m.Answer) != 2 || m.Answer[1].Header().Name != want+".cluster.internal." {
			t.Errorf("%s: %v", name, m.Answer)
		}
	}
}

func TestUnknownSetGetsNoUnit(t *testing.T) {
	s := NewServer(Config{Zone: "cluster.internal.", Cache: withSets(t, "").cache})
	for name, want := range map[string]int{"db.": 0, "2.db.": 0, "db.cluster.internal.": 0, "10-0-0-9.s-db.cluster.internal.": 1} {
		m := s.own(t.Context(), new(dns.Msg).SetQuestion(name, dns.TypeA), socket{"udp", netip.MustParseAddrPort("127.0.0.1:1")}, OfSets)
		if m == nil || len(m.Answer) != want {
			t.Errorf("%s: %v", name, m)
		}
	}
}

// A control machine that is away must not turn the cached db of production into the set's own.
func TestSetWithoutControlMachine(t *testing.T) {
	r := withSets(t, "")
	r.expect("db. A: 10.0.0.8")
	r.directory.change(func() { r.directory.away = true })
	must(t, os.WriteFile(r.attached, []byte("127.0.0.1 set=s\n"), 0o644))
	r.expect("db.cluster.internal. A: SERVFAIL")
}

func TestReservedNameLeadsNowhereElse(t *testing.T) {
	for _, networks := range []string{"", "s-net", "s_default.network", "shared.network", "shared.network s_default.network"} {
		t.Run(networks, func(t *testing.T) {
			r := withSets(t, "")
			r.directory.change(func() {
				delete(r.directory.places, "s-db")
				r.directory.reserved = "s-db"
			})
			r.putOverlay("shared.network", elsewhere, "~db=10.48.15.1", "2.db=10.48.15.2")
			r.putOverlay("s_default.network", elsewhere, "s-web=10.48.7.1")
			must(t, os.WriteFile(r.attached, []byte("127.0.0.1 "+networks+" set=s\n"), 0o644))
			r.expect(
				"db"+viaSearch+"A: NOERROR", "db.corp.example. A: NOERROR", "db. A: NOERROR", "DB.cluster.internal. A: NOERROR",
				"db.s.in-set.cluster.internal. A: NOERROR", "2.db.cluster.internal. A: NXDOMAIN", "_tcp.db.cluster.internal. SRV: NOERROR",
				"api. A: 10.0.0.1, 10.0.0.2",
			)
		})
	}
}

func TestDockersNamesOnASharedNetwork(t *testing.T) {
	r := withSets(t, "")
	r.putOverlay("shared.network", elsewhere, "~db=10.48.15.1", "~web=10.48.15.2", "s-web=10.48.15.3", "~mail=10.48.15.4", "~pg=10.48.15.5")
	shared, err := r.overlays.Get("shared.network")
	must(t, err)
	for i := range shared.Services {
		s := &shared.Services[i]
		s.Ready, s.Composed = append(s.Ready, s.Address), append(s.Composed, "x.service")
	}
	must(t, r.overlays.Put(shared))
	r.putOverlay("s_default.network", elsewhere, "~pg=10.48.7.1")
	must(t, os.WriteFile(r.attached, []byte("127.0.0.1 shared.network s_default.network set=s\n"), 0o644))
	r.expect(
		"tasks.db. A: NOERROR", "db.shared. A: NOERROR", "tasks.db.shared. A: NOERROR",
		"tasks.web. A: 10.48.15.3", "web.shared. A: 10.48.15.3",
		"tasks.mail. A: 10.48.15.4", "mail.shared. A: 10.48.15.4",
		"pg. A: 10.48.7.1",
	)
}

func TestShortNameAvoidsTheMachineOfANamesake(t *testing.T) {
	r := withSets(t, "")
	r.directory.change(func() {
		r.directory.places["s-db"] = append(r.directory.places["s-db"],
			api.Place{Unit: "s-db@1.service", Address: "10.0.0.8", Namesake: "db@2.service", Ports: []api.NamedPort{{Number: 5433, Protocol: "tcp"}}})
	})
	must(t, os.WriteFile(r.attached, []byte("127.0.0.1 set=s\n"), 0o644))
	r.expect("db. A: 10.0.0.9", "1.db.cluster.internal. A: NOERROR", "s-db. A: 10.0.0.8, 10.0.0.9")
	if m := r.ask("udp", "_tcp.db.cluster.internal.", dns.TypeSRV); len(m.Answer) != 1 {
		t.Errorf("SRV: %v", m)
	}
}

func TestSearchOfASetEndsWithoutControlMachine(t *testing.T) {
	t.Parallel()
	r := withSets(t, "")
	must(t, os.WriteFile(r.attached, []byte("127.0.0.1 set=s\n"), 0o644))
	r.expect("nas.cluster.internal. A: NXDOMAIN")
	r.directory.change(func() { r.directory.away = true })
	r.expect(
		"db.cluster.internal. A: SERVFAIL", "db.corp.example. A: NXDOMAIN", "db. A: SERVFAIL",
		"nas.cluster.internal. A: NXDOMAIN", "nas.corp.example. A: "+stranger,
	)
	if m := r.ask("tcp", "example.org.", dns.TypeA); len(m.Answer) == 0 {
		t.Errorf("an outside name: %v", m)
	}
}

func TestSetFindsOutsideHostsWithoutControlMachine(t *testing.T) {
	t.Parallel()
	r := withSets(t, "")
	must(t, os.WriteFile(r.attached, []byte("127.0.0.1 set=s\n"), 0o644))
	r.expect("api. A: 10.0.0.1, 10.0.0.2")
	if !slices.Contains(r.cache.follow(), "set:s") {
		t.Error("the names of the set are not followed")
	}
	_, err := r.cache.Lookup(t.Context(), "set:s", true)
	must(t, err)
	r.cache.forget(time.Now().Add(2 * forgetAfter))
	r.directory.change(func() { r.directory.away = true })
	r.expect(
		"nas.cluster.internal. A: SERVFAIL", "nas.corp.example. A: "+stranger,
		"db. A: SERVFAIL", "db.s.in-set.cluster.internal. A: SERVFAIL", "db.corp.example. A: NXDOMAIN",
	)
}
