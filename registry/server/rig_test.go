package server

import (
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/task/apppurge"
	"github.com/clusterd/clusterd/engine/task/releasequeue"
	"github.com/clusterd/clusterd/engine/task/runner"
	"github.com/clusterd/clusterd/engine/task/volumeoperations"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit"
)

const (
	testCluster = "c1"
	machineA    = registry.MachineID("aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa")
	machineB    = registry.MachineID("bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb")
	machineC    = registry.MachineID("cccccccccccccccccccccccccccccccc")
)

// TestMain lets all parallel tests run at once: they are the ones that wait in real time.
func TestMain(m *testing.M) {
	testing.Init()
	_ = flag.Set("test.parallel", "32") // the flag exists
	os.Exit(m.Run())
}

// rig is a control machine A's API over real sockets, on a registry in memory.
type rig struct {
	t         testing.TB
	ctx       context.Context
	store     *mem.Store
	cache     *registry.Cache
	authority *pki.Authority
	server    *Server
	control   *Control
	clock     *clockAt
	socket    string // unix:// endpoint
	tcp       string // host:port
	client    *api.Client
	log       *safeText // what the server has logged

	stopOperations func() // it also waits for their end
}

// clockAt is a clock that tests move.
type clockAt struct {
	mu     sync.Mutex
	offset time.Duration
}

func (c *clockAt) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Add(c.offset)
}

func (c *clockAt) move(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.offset += d
}

// newRig returns a rig whose readers wait for the copy, however busy the host is.
func newRig(t testing.TB) *rig { return rigThatWaits(t, 20*time.Second) }

// impatientRig is for tests that cut the registry off: its readers soon take the copy as it is.
func impatientRig(t testing.TB) *rig { return rigThatWaits(t, 5*freshAgain) }

func rigThatWaits(t testing.TB, wait time.Duration) *rig {
	t.Helper()
	authority, err := pki.NewAuthority(testCluster, "cluster", time.Now())
	must(t, err)
	peers, err := pki.NewAuthority(testCluster, "etcd peers", time.Now())
	must(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	r := &rig{t: t, ctx: ctx, store: mem.New(mem.Options{}), authority: authority, clock: &clockAt{}, log: &safeText{}}
	r.cache = registry.NewCache(r.store, CacheRanges(), slog.New(slog.DiscardHandler))
	r.control = &Control{Store: r.store, Cache: r.cache, Authority: authority, PeerAuthority: peers, GossipKey: make([]byte, 32), wait: wait, Deliver: echoURL}
	var running sync.WaitGroup
	t.Cleanup(func() { cancel(); running.Wait() })

	credentials := r.credentials(pki.Control, string(machineA))
	r.server, r.socket, r.tcp = serve(t, ctx, &running, Config{
		Version: "test", Cluster: testCluster, Machine: machineA, Credentials: credentials,
		Local: fakeLocal{"A"}, Executor: fakeExecutor{"A"}, Peers: NewPeers(credentials), Now: r.clock.now,
		Log: slog.New(slog.NewTextHandler(r.log, nil)),
	})
	must(t, r.server.SetControl(r.control))
	running.Go(func() { _ = r.cache.Run(ctx) })
	running.Go(func() { r.server.Run(ctx) })
	r.startOperations()
	r.put(registry.ClusterKey, &registry.Cluster{Id: testCluster})
	r.machine(machineA, "alpha", r.tcp)
	r.alive(machineA)
	r.client = r.dial(r.socket, nil)
	return r
}

// reconfigure makes the server's routes take up changes of its Config and its Control.
func (r *rig) reconfigure() {
	r.t.Helper()
	r.server.table = r.server.bind(&Control{}).routes
	must(r.t, r.server.SetControl(r.control))
	r.stopOperations()
	r.startOperations()
}

// startOperations does the leader's work on operations, with a new controller.
func (r *rig) startOperations() {
	ctx, cancel := context.WithCancel(r.ctx)
	var running sync.WaitGroup
	services := r.server.Services()
	leader := runner.Runner{Env: services.Env, Writer: services.Writer}
	running.Go(func() { volumeoperations.Controller{Runner: leader, Do: services.VolumeTasks}.Run(ctx) })
	running.Go(func() { releasequeue.Task{Runner: leader, Releaser: services.Releaser}.Run(ctx) })
	running.Go(func() { apppurge.Task{Runner: leader, Purger: services.Purger}.Run(ctx) })
	r.stopOperations = func() {
		cancel()
		running.Wait()
	}
	r.t.Cleanup(r.stopOperations)
}

// serve starts a server on a unix socket and a TLS port.
func serve(t testing.TB, ctx context.Context, running *sync.WaitGroup, c Config) (s *Server, socket, tcp string) {
	t.Helper()
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	s, err := New(c)
	must(t, err)
	if _, isTest := t.(*testing.T); isTest {
		s.handler = inspect(t, s.handler)
	}
	path := filepath.Join(t.TempDir(), "s")
	u, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	must(t, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	running.Go(func() {
		if err := s.ServeUnix(ctx, u); err != nil {
			t.Error(err)
		}
	})
	running.Go(func() {
		if err := s.ServeTLS(ctx, l); err != nil {
			t.Error(err)
		}
	})
	return s, "unix://" + path, l.Addr().String()
}

func (r *rig) credentials(role pki.Role, name string) *pki.Credentials {
	r.t.Helper()
	return credentialsOf(r.t, r.authority, pki.Identity{Cluster: testCluster, Role: role, Name: name})
}

func credentialsOf(t testing.TB, a *pki.Authority, id pki.Identity) *pki.Credentials {
	t.Helper()
	cert, key, err := a.NewCertificate(id, []string{"127.0.0.1"}, time.Now())
	must(t, err)
	c, err := pki.NewCredentials(a.CertificatePEM(), cert, key)
	must(t, err)
	return c
}

func (r *rig) dial(endpoints string, config *tls.Config) *api.Client {
	r.t.Helper()
	c, err := api.Dial(endpoints, config)
	must(r.t, err)
	r.t.Cleanup(c.Close)
	return c
}

func (r *rig) as(role pki.Role, name string) *api.Client {
	return r.dial("https://"+r.tcp, r.credentials(role, name).ClientTLS())
}

// put stores a record. A machine that reports no release gets the current one.
func (r *rig) put(key string, m registry.Message) {
	r.t.Helper()
	if record, isMachine := m.(*registry.Machine); isMachine && record.Facts["release"] == "" {
		m = version.Current.MarkMachine(proto.CloneOf(record))
	}
	r.write(registry.Op{Key: key, Value: registry.Encode(m)})
}

func (r *rig) write(ops ...registry.Op) {
	r.t.Helper()
	if _, err := r.store.Commit(r.ctx, nil, ops); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) machine(m registry.MachineID, hostname, api string) {
	r.t.Helper()
	record := &registry.Machine{Hostname: hostname, Address: "127.0.0.1", Api: api, Metadata: map[string]string{"hostname": hostname, "disk": "ssd"}}
	if m == machineA {
		record.Gate, record.Gossip = "127.0.0.1:7422", "127.0.0.1:7424"
	}
	r.put(registry.MachineKey(m), record)
}

// runs makes a machine one that is alive and has a systemd of this version.
func (r *rig) runs(m registry.MachineID, hostname, systemd string) {
	r.t.Helper()
	record := &registry.Machine{}
	if found, err := r.store.Range(r.ctx, registry.Single(registry.MachineKey(m))); err == nil && len(found.Records) > 0 {
		record, _ = registry.Decode[registry.Machine](found.Records[0])
	}
	record.Hostname, record.Facts = hostname, map[string]string{"systemd": systemd}
	record.Metadata = map[string]string{"hostname": hostname, "systemd": systemd[:3]}
	r.put(registry.MachineKey(m), record)
	r.alive(m)
}

// unit is a unit's record.
func (r *rig) unit(name unit.Name) *registry.Unit {
	r.t.Helper()
	found, err := r.store.Range(r.ctx, registry.Single(registry.UnitKey(name)))
	if err != nil || len(found.Records) == 0 {
		r.t.Fatalf("%s: %v, %v", name, found, err)
	}
	u, err := registry.Decode[registry.Unit](found.Records[0])
	must(r.t, err)
	return u
}

func (r *rig) alive(m registry.MachineID) {
	r.t.Helper()
	r.put(registry.AliveKey(m), &registry.Alive{Incarnation: "boot-" + string(m)})
}

func (r *rig) assign(m registry.MachineID, u unit.Name, target registry.Target) {
	r.t.Helper()
	r.put(registry.AssignmentKey(m, u), &registry.Assignment{Target: target, Generation: 1})
}

func (r *rig) observe(m registry.MachineID, u unit.Name, active, sub string) {
	r.t.Helper()
	r.put(registry.ObservedKey(m, u), &registry.Observed{Load: "loaded", Active: active, Sub: sub, Generation: 1, Incarnation: "boot-" + string(m)})
}

// submit applies one file under several names.
func (r *rig) submit(src, target string, names ...unit.Name) (api.Applied, error) {
	a := api.Apply{Files: map[unit.Hash][]byte{unit.HashOf([]byte(src)): []byte(src)}}
	for _, name := range names {
		a.Changes = append(a.Changes, api.Change{Name: name, File: unit.HashOf([]byte(src)), Target: target})
	}
	return r.client.Apply(r.ctx, a)
}

func (r *rig) mustSubmit(src, target string, names ...unit.Name) api.Applied {
	r.t.Helper()
	applied, err := r.submit(src, target, names...)
	must(r.t, err)
	return applied
}

// change applies one change and tells how it went, in one line.
func (r *rig) change(c api.Change) string {
	applied, err := r.client.Apply(r.ctx, api.Apply{Changes: []api.Change{c}})
	if err != nil {
		return fmt.Sprintf("exit %d: %v", api.ExitCode(err), err)
	}
	u := applied.Units[0]
	return fmt.Sprintf("%s@%s %s generation %d", u.Name, u.Hash.Short(), u.Target, u.Generation)
}

// list is the units in one line each.
func (r *rig) list(globs ...string) string {
	r.t.Helper()
	units, err := r.client.Units(r.ctx, globs...)
	must(r.t, err)
	return show(units.Units...)
}

func show(units ...api.Unit) string {
	var b strings.Builder
	for _, u := range units {
		fmt.Fprintf(&b, "%s %s", u.Name, u.Target)
		if !u.Known {
			b.WriteString("unknown")
		}
		if u.Pending != nil {
			fmt.Fprintf(&b, " pending(%s)", u.Pending.Text)
		}
		for _, s := range u.States {
			fmt.Fprintf(&b, " [%s %s:", s.Hostname, s.MachineIs)
			if s.Assigned != "" {
				fmt.Fprintf(&b, " assigned %s", s.Assigned)
			}
			if s.Unclaimed {
				b.WriteString(" unclaimed")
			}
			if s.Reported {
				fmt.Fprintf(&b, " %s/%s/%s", s.Load, s.Active, s.Sub)
			} else if s.Active != "" {
				fmt.Fprintf(&b, " %s", s.Active)
			}
			b.WriteString("]")
		}
		b.WriteString("\n")
	}
	return b.String()
}

// fakeLocal is a machine whose journal and status are its name.
type fakeLocal struct{ name string }

func (f fakeLocal) Journal(ctx context.Context, name unit.Name, o api.JournalOptions, w io.Writer) error {
	fmt.Fprintf(w, "journal of %s on %s, lines %d output %q\n", name, f.name, o.Lines, o.Output)
	if o.Follow {
		<-ctx.Done()
		return ctx.Err()
	}
	if strings.HasPrefix(string(name), "broken") {
		return api.Conflict("journal of %s: it is\nbroken", name)
	}
	return nil
}

func (f fakeLocal) Status(_ context.Context, name unit.Name, w io.Writer) (int, error) {
	fmt.Fprintf(w, "status of %s on %s\n", name, f.name)
	if f.name == "B" {
		return api.ExitInactive, nil
	}
	return 0, nil
}

func (f fakeLocal) Verify(_ context.Context, r api.VerifyRequest, w io.Writer) (int, error) {
	exit := 0
	for _, name := range r.Names {
		if name.Prefix() == "own-of-"+f.name {
			fmt.Fprintln(w, name)
		}
	}
	for _, thing := range r.HandMade {
		if strings.HasSuffix(thing, "made-on-"+f.name) {
			fmt.Fprintln(w, thing)
		}
	}
	for _, file := range r.Files {
		if text := string(file.File); strings.Contains(text, "Objectionable") {
			fmt.Fprintf(w, "%s:1: %s objects\n", file.Name, f.name)
			exit = api.ExitFailed
		} else if strings.Contains(text, "Doubtful") {
			fmt.Fprintf(w, "warning: %s: %s doubts\n", file.Name, f.name)
		}
	}
	return exit, nil
}

func (f fakeLocal) Text(_ context.Context, name unit.Name, w io.Writer) error {
	_, err := fmt.Fprintf(w, "# %s on %s\n", name, f.name)
	return err
}

const web = "[Unit]\nDescription=Web\n[Service]\nExecStart=/bin/web\n"

// must ends the test if a step that it depends on fails.
func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
