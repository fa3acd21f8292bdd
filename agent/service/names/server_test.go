package names

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/registry/api"
)

// directory is a control machine that can be away.
type directory struct {
	mu       sync.Mutex
	places   map[string][]api.Place
	away     bool
	fault    error // with which it answers
	aliases  map[string][]string
	reserved string
	ingress  map[string]*api.IngressNames
	changed  chan struct{}
	asked    []int // how many names each call asked for
}

func (d *directory) change(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
	close(d.changed)
	d.changed = make(chan struct{})
}

func (d *directory) Names(ctx context.Context, r api.NamesRequest) iter.Seq2[api.NamedUnits, error] {
	return func(yield func(api.NamedUnits, error) bool) {
		d.mu.Lock()
		d.asked = append(d.asked, len(r.Names))
		d.mu.Unlock()
		for {
			d.mu.Lock()
			away, fault, changed := d.away, d.fault, d.changed
			var news []api.NamedUnits
			for _, n := range r.Names {
				news = append(news, api.NamedUnits{Name: n, Places: d.places[n], Aliases: d.aliases[n], Reserved: n == d.reserved, Ingress: d.ingress[n]})
			}
			d.mu.Unlock()
			if fault != nil {
				yield(api.NamedUnits{}, fault)
				return
			}
			if away {
				yield(api.NamedUnits{}, api.NoAnswer("away"))
				return
			}
			for _, n := range news {
				if !yield(n, nil) {
					return
				}
			}
			select {
			case <-ctx.Done():
				return
			case <-changed:
			}
		}
	}
}

// NamesAt tells what else runs at api's first address.
func (d *directory) NamesAt(_ context.Context, address string) iter.Seq2[api.NamedUnits, error] {
	return func(yield func(api.NamedUnits, error) bool) {
		d.mu.Lock()
		away := d.away
		d.mu.Unlock()
		if away {
			yield(api.NamedUnits{}, api.NoAnswer("away"))
		} else if address == "10.0.0.1" {
			_ = yield(api.NamedUnits{Name: "db", Places: []api.Place{{Unit: "db.service", Address: address}}}, nil) &&
				yield(api.NamedUnits{Name: "old", Places: []api.Place{{Unit: "old.service", Address: address, LeftOut: "it is failed"}}}, nil) &&
				yield(api.NamedUnits{Name: "api", Places: apiPlaces}, nil)
		}
	}
}

// rig is a server with a control machine and the machine's own name server, on loopback.
type rig struct {
	t         *testing.T
	directory *directory
	address   string
	server    *Server
	cache     *Cache
	resolv    string // the file that says whom else to ask
	attached  string // the file with the networks of containers
	overlays  overlay.Dir
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, directory: &directory{places: map[string][]api.Place{"api": apiPlaces}, changed: make(chan struct{})}}
	log := slog.New(slog.DiscardHandler)
	r.cache = NewCache(r.directory, log)
	r.resolv = filepath.Join(t.TempDir(), "resolv.conf")
	r.overlays = overlay.Dir(filepath.Join(t.TempDir(), "overlays"))
	r.attached = filepath.Join(t.TempDir(), "networks")
	must(t, os.WriteFile(r.resolv, []byte("nameserver "+Near.String()+"\nnameserver 127.0.0.9\nsearch Corp.Example\n"), 0o644))
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	t.Cleanup(func() { cancel(); running.Wait() })
	running.Go(func() { r.cache.Run(ctx) })
	packets, stream := listenAt(t, "127.0.0.1")
	r.address = stream.Addr().String()
	s := NewServer(Config{Zone: "cluster.internal.", Cache: r.cache, Resolv: r.resolv, Attached: r.attached, Overlays: r.overlays, Callers: NewCallers(netip.Addr.IsLoopback), Log: log}, Near, Far)
	r.server, s.others.port = s, r.others(ctx, &running)
	running.Go(func() {
		if err := s.Serve(ctx, []*net.UDPConn{packets}, []net.Listener{stream}); err != nil {
			t.Error(err)
		}
	})
	return r
}

// listenAt takes a port for both protocols. Connections take many of TCP's, so that one is
// chosen first.
func listenAt(t *testing.T, address string) (*net.UDPConn, net.Listener) {
	t.Helper()
	stream, err := net.Listen("tcp", address+":0")
	must(t, err)
	packets, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(stream.Addr().(*net.TCPAddr).AddrPort()))
	must(t, err)
	return packets, stream
}

// others serves what the machine's own name server has: example.org, with an answer that
// no packet holds, and one address for db and for every name below corp.example.
func (r *rig) others(ctx context.Context, running *sync.WaitGroup) (port string) {
	packets, stream := listenAt(r.t, "127.0.0.9")
	handler := dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
		m := new(dns.Msg).SetReply(q)
		m.AuthenticatedData = q.CheckingDisabled
		if q.Question[0].Name != "example.org." {
			m.Rcode = dns.RcodeNameError
		}
		for i := range 200 {
			if m.Rcode == dns.RcodeSuccess {
				m.Answer = append(m.Answer, &dns.A{Hdr: header("example.org.", dns.TypeA), A: net.IPv4(192, 0, 2, byte(i))})
			}
		}
		if name := q.Question[0].Name; name == "db." || strings.HasSuffix(name, ".corp.example.") {
			m.Rcode, m.Answer = dns.RcodeSuccess, address(name, stranger, dns.TypeA)
		}
		m.Truncate(int(sizeFor(w.RemoteAddr().Network(), q)))
		if err := w.WriteMsg(m); err != nil {
			r.t.Error(err)
		}
	})
	for _, server := range []*dns.Server{{PacketConn: packets, Handler: handler}, {Listener: stream, Handler: handler}} {
		started := make(chan struct{})
		server.NotifyStartedFunc = func() { close(started) }
		running.Go(func() {
			if err := server.ActivateAndServe(); err != nil {
				r.t.Error(err)
			}
		})
		<-started
		context.AfterFunc(ctx, func() { server.Shutdown() })
	}
	_, port, _ = net.SplitHostPort(packets.LocalAddr().String())
	return port
}

func (r *rig) ask(network, name string, qtype uint16) *dns.Msg {
	r.t.Helper()
	m := new(dns.Msg).SetQuestion(name, qtype)
	m.CheckingDisabled = true
	answer, _, err := (&dns.Client{Net: network, Timeout: 5 * time.Second}).Exchange(m, r.address)
	if err != nil {
		r.t.Fatalf("%s: %v", name, err)
	}
	return answer
}

func TestOthersAnswerAsTheyDo(t *testing.T) {
	r := newRig(t)
	if m := r.ask("udp", "example.org.", dns.TypeA); !m.Truncated || !m.AuthenticatedData {
		t.Errorf("an answer that is too large for a packet, checked by the server: %v", m)
	}
	if m := r.ask("tcp", "example.org.", dns.TypeA); len(m.Answer) != 200 {
		t.Errorf("%d addresses by TCP", len(m.Answer))
	}
	for _, name := range []string{"nobody.cluster.internal.", "nobody.", "www.example.com."} {
		if m := r.ask("udp", name, dns.TypeA); m.Rcode != dns.RcodeNameError {
			t.Errorf("%s: %s", name, dns.RcodeToString[m.Rcode])
		}
	}
}

// Where nobody else can be asked, a name without a domain that no unit has is nobody's.
func TestNoOtherServers(t *testing.T) {
	r := newRig(t)
	must(t, os.WriteFile(r.resolv, []byte("nameserver "+Near.String()+"\n# alone\n"), 0o644))
	for name, want := range map[string]int{"nobody.": dns.RcodeNameError, "www.example.com.": dns.RcodeServerFailure} {
		if m := r.ask("udp", name, dns.TypeA); m.Rcode != want {
			t.Errorf("%s: %s", name, dns.RcodeToString[m.Rcode])
		}
	}
}

func TestAnswersStayWhileNobodyTells(t *testing.T) {
	r := newRig(t)
	if got := summary(r.ask("udp", "api.", dns.TypeA).Answer); got != "10.0.0.1, 10.0.0.2" {
		t.Fatalf("api is at %s", got)
	}
	r.directory.change(func() { r.directory.away = true })
	file := filepath.Join(t.TempDir(), "kept")
	must(t, r.cache.save(file))
	if got := summary(r.ask("udp", "api.", dns.TypeA).Answer); got != "10.0.0.1, 10.0.0.2" {
		t.Errorf("with control machines away api is at %s", got)
	}
	if m := r.ask("udp", "new.cluster.internal.", dns.TypeA); m.Rcode != dns.RcodeServerFailure {
		t.Errorf("a name that nobody can know: %s", dns.RcodeToString[m.Rcode])
	}
	again := newRig(t)
	again.directory.change(func() { again.directory.away = true })
	must(t, again.cache.Open(file))
	if got := summary(again.ask("udp", "api.", dns.TypeA).Answer); got != "10.0.0.1, 10.0.0.2" {
		t.Errorf("after a restart api is at %s", got)
	}
	// And what is told again is taken.
	r.directory.change(func() { r.directory.away, r.directory.places["api"] = false, apiPlaces[:1] })
	for deadline := time.Now().Add(10 * time.Second); summary(r.ask("udp", "api.", dns.TypeA).Answer) != "10.0.0.1"; {
		if time.Now().After(deadline) {
			t.Fatal("the new answer never came")
		}
	}
}

// Programs that take the first address come to all machines.
func TestEachPlaceIsFirstAtTimes(t *testing.T) {
	r := newRig(t)
	first := map[string]bool{}
	for range 100 {
		first[summary(r.ask("udp", "api.", dns.TypeA).Answer[:1])] = true
	}
	if len(first) != 2 {
		t.Errorf("of two addresses these came first: %v", first)
	}
}

// A program that looks an address up gets all names that lead there, asked for here before or not.
func TestNamesOfAnAddress(t *testing.T) {
	r := newRig(t)
	names := func(address string) string {
		var found []string
		for _, rr := range r.ask("udp", address+".in-addr.arpa.", dns.TypePTR).Answer {
			found = append(found, rr.(*dns.PTR).Ptr)
		}
		return strings.Join(found, " ")
	}
	if got := names("1.0.0.10"); got != "api.cluster.internal. db.cluster.internal." {
		t.Errorf("10.0.0.1 is %q", got)
	}
	if got := names("9.9.9.10"); got != "" {
		t.Errorf("an address that isn't the cluster's is %q", got)
	}
	r.ask("udp", "api.", dns.TypeA)
	r.directory.change(func() { r.directory.away = true })
	if got := names("2.0.0.10"); got != "api.cluster.internal." {
		t.Errorf("while nobody tells, 10.0.0.2 is %q", got)
	}
}

// Many names at once take few calls, and all are answered.
func TestManyNamesAreAskedForTogether(t *testing.T) {
	r := newRig(t)
	var asking sync.WaitGroup
	for i := range 300 {
		asking.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			if _, err := r.cache.Lookup(ctx, "name"+string(rune('a'+i%26))+string(rune('a'+i/26)), true); err != nil {
				t.Error(err)
			}
		})
	}
	asking.Wait()
	r.directory.mu.Lock()
	defer r.directory.mu.Unlock()
	if calls := len(r.directory.asked); calls > 20 || slices.Max(r.directory.asked) < 300 {
		t.Errorf("calls for %v names", r.directory.asked)
	}
}

// One question is not kept waiting by the hundreds that another sender has there before it.
func TestEverybodyHasHisTurn(t *testing.T) {
	at := &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)}
	conn, err := net.ListenUDP("udp", at)
	must(t, err)
	defer conn.Close()
	all, err := newFairConn(conn, NewCallers(netip.Addr.IsLoopback))
	must(t, err)
	const many = 200
	for i, questions := range []int{many, 1} {
		from := byte(2 + i)
		sender, err := net.DialUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, from)}, conn.LocalAddr().(*net.UDPAddr))
		must(t, err)
		defer sender.Close()
		for range questions {
			if _, err := sender.Write([]byte{from}); err != nil {
				t.Fatal(err)
			}
		}
	}
	b := make([]byte, questionMax)
	for i := range many + 1 {
		if _, _, err := all.ReadFrom(b); err != nil {
			t.Fatal(err)
		}
		if b[0] == 3 && i > 10 {
			t.Errorf("its turn came after %d others", i)
		}
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if _, _, err := all.ReadFrom(b); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("in the end: %v", err)
		}
	}()
	all.finish(nil)
	<-ended
}

// The network gets no answer, and a client that asks too much doesn't starve the others.
func TestWhoIsAnswered(t *testing.T) { synctest.Test(t, testWhoIsAnswered) }

func testWhoIsAnswered(t *testing.T) {
	inside := netip.MustParseAddr("10.86.0.2")
	c := NewCallers(func(a netip.Addr) bool { return a == inside || a.IsLoopback() })
	if c.admit(netip.MustParseAddr("192.0.2.1")) {
		t.Error("somebody on the network is answered")
	}
	answered := 0
	for range 2 * questionsMax {
		if c.due(inside) {
			answered++
		}
	}
	if answered >= 2*questionsMax || !c.due(netip.MustParseAddr("127.0.0.1")) {
		t.Errorf("of a flood %d are answered, and nobody else is", answered)
	}
	loopback := net.UDPAddrFromAddrPort(netip.MustParseAddrPort("127.0.0.1:1000"))
	for range passedMax {
		if _, ok := c.begin(loopback); !ok {
			t.Fatal("too few questions are passed on")
		}
	}
	if _, ok := c.begin(loopback); ok {
		t.Error("no end of questions is passed on")
	}
}

// must ends the test if a step that it depends on fails.
func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
