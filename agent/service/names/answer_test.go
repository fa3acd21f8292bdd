package names

import (
	"errors"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// stranger is the address that the machine's own name server gives.
const stranger = "192.0.2.250"

// expect asks the questions in order. Each line is "NAME TYPE: reply", with the records of
// the reply, or its code if it has none.
func (r *rig) expect(lines ...string) {
	r.t.Helper()
	for _, line := range lines {
		asked, want, _ := strings.Cut(line, ": ")
		name, qtype, _ := strings.Cut(asked, " ")
		m := r.ask("udp", name, dns.StringToType[qtype])
		got := summary(m.Answer)
		if got == "" {
			got = dns.RcodeToString[m.Rcode]
		}
		if got != want {
			r.t.Errorf("%s: %s, want %s", asked, got, want)
		}
	}
}

func TestNameOfAUnitThatIsDownLeadsNowhereElse(t *testing.T) {
	r := newRig(t)
	r.directory.change(func() {
		r.directory.places["db"] = []api.Place{{Unit: "db@1.service", Address: "10.0.0.1", LeftOut: "it is unhealthy"}}
	})
	r.expect(
		"db.corp.example. A: "+stranger, // written in full
		"db.cluster.internal. A: NOERROR", "DB.corp.example. A: NOERROR", "db. A: NOERROR",
		"1.db.cluster.internal. A: NOERROR", "1.db.corp.example. A: NOERROR",
		"db.cluster.internal.corp.example. A: NXDOMAIN",
		"wiki.cluster.internal. A: NXDOMAIN", "wiki.corp.example. A: "+stranger,
		// A healthy unit without an IPv6 address.
		"api.cluster.internal. AAAA: NOERROR", "api.corp.example. AAAA: NOERROR", "api.corp.example. A: "+stranger,
	)
}

func TestSearchesAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s searches
		db := search{netip.MustParseAddr("10.86.0.2"), "db", dns.TypeA}
		s.end(db, dns.RcodeSuccess)
		if _, ok := s.ended(search{netip.MustParseAddr("10.86.0.3"), "db", dns.TypeA}); ok {
			t.Error("another caller's search is ended")
		}
		for i := range searchesMax {
			s.end(search{db.from, "x", uint16(i)}, dns.RcodeSuccess)
		}
		if _, ok := s.ended(db); !ok || len(s.recent) >= searchesMax {
			t.Errorf("after a flood: remembered %v, among %d", ok, len(s.recent))
		}
		<-time.After(searchFor + time.Second)
		if _, ok := s.ended(db); ok {
			t.Error("a search goes on for ever")
		}
	})
}

func TestAliasThatIsDownLeadsNowhereElse(t *testing.T) {
	r := newRig(t)
	r.directory.change(func() {
		r.directory.aliases = map[string][]string{"network:stg.network": {"api", "db", "pay.corp.example"}}
	})
	const both = "10.0.0.1, 10.0.0.2"
	r.expect("api.via-search.cluster.internal. A: " + both + ", api.cluster.internal.") // the caller is on no network
	must(t, os.WriteFile(r.attached, []byte("127.0.0.1 front systemd-stg stg.network\n"), 0o644))
	r.expect(
		"api.via-search.cluster.internal. A: NOERROR", "api.corp.example. A: NOERROR", "api. A: NOERROR",
		"_tcp.api.via-search.cluster.internal. SRV: NOERROR", "api.cluster.internal. A: "+both,
		"db. A: NOERROR", "pay.corp.example. A: NOERROR", "pay.corp.example. MX: "+stranger,
		"wiki.via-search.cluster.internal. A: NXDOMAIN", "wiki.corp.example. A: "+stranger,
	)
}

func TestServerErrorIsServfail(t *testing.T) {
	for name, fault := range map[string]error{"error": errors.New("broken"), "refusal": api.Refused("removed")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			r.directory.change(func() { r.directory.fault = fault })
			r.expect("db.cluster.internal. A: SERVFAIL", "db.corp.example. A: NXDOMAIN", "db. A: SERVFAIL", "www.corp.example. A: "+stranger)
		})
	}
}

func TestTheDomainItself(t *testing.T) {
	r := newRig(t)
	r.expect(
		"cluster.internal. SOA: cluster.internal. hostmaster.cluster.internal. 1 1 1 1 0",
		"cluster.internal. NS: cluster.internal.", "cluster.internal. A: "+Far.String(),
		"api.cluster.internal. PTR: NOERROR", // the machine's own server would say NXDOMAIN
	)
	m := new(dns.Msg).SetQuestion("api.cluster.internal.", dns.TypeA).SetEdns0(1232, false)
	m.IsEdns0().SetVersion(1)
	answer, err := dns.Exchange(m, r.address)
	if err != nil || answer.Rcode != dns.RcodeBadVers || answer.IsEdns0().Version() != 0 || len(answer.Answer) > 0 {
		t.Errorf("EDNS version 1: %v, %v", answer, err)
	}
}

// A refusal may come from a failed listing of links. musl asks again after 2.5 seconds.
func TestRefusalIsSoonForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listed, from := false, netip.MustParseAddr("10.86.0.2")
		c := NewCallers(func(netip.Addr) bool { return listed })
		c.admit(from)
		listed = true
		<-time.After(time.Second)
		if !c.admit(from) {
			t.Error("the second question is refused, too")
		}
	})
}

// awaitBook waits until something is true of the cache, whose lock is held for the check.
func (r *rig) awaitBook(what string, done func() bool) {
	r.t.Helper()
	for deadline := time.Now().Add(10 * time.Second); ; {
		r.cache.mu.Lock()
		ok := done()
		r.cache.mu.Unlock()
		if ok {
			return
		}
		if time.Now().After(deadline) || !backoff.Sleep(r.t.Context(), 10*time.Millisecond) {
			r.t.Fatalf("waited in vain until %s", what)
		}
	}
}

func (r *rig) beginOutage() {
	r.t.Helper()
	r.directory.change(func() { r.directory.away = true })
	r.awaitBook("the control machine is lost", func() bool { return r.cache.lost })
}

func TestNetworksAreKnownBeforeAnOutage(t *testing.T) {
	t.Parallel()
	const both = "10.0.0.1, 10.0.0.2"
	r := newRig(t)
	r.directory.change(func() { r.directory.aliases = map[string][]string{"network:stg": {"db"}} })
	r.expect("api.cluster.internal. A: " + both)
	must(t, os.WriteFile(r.attached, []byte("127.0.0.1 front stg\n"), 0o644))
	r.awaitBook("the networks are known", func() bool {
		front, stg := r.cache.names["network:front"], r.cache.names["network:stg"]
		return front != nil && front.known && stg != nil && stg.known
	})
	r.beginOutage()
	for i := range namesMax { // made-up names don't push them out
		_, _ = r.cache.Lookup(t.Context(), "x"+strconv.Itoa(i), false)
	}
	r.expect(
		"api.via-search.cluster.internal. A: "+both+", api.cluster.internal.", "api. A: "+both,
		"db.via-search.cluster.internal. A: NOERROR", "db.corp.example. A: NOERROR",
	)
}

func TestOutsideShortNamesWorkDuringAnOutage(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.directory.change(func() {
		r.directory.places["old"] = []api.Place{{Unit: "old.service", Address: "10.0.0.1", LeftOut: "it is failed"}}
	})
	r.expect("old.cluster.internal. SRV: NOERROR")
	r.beginOutage()
	r.expect(
		"nas.cluster.internal. A: SERVFAIL", "nas.corp.example. A: "+stranger, "db. A: "+stranger,
		"old.cluster.internal. A: NOERROR", "old.corp.example. A: NOERROR",
	)
}
