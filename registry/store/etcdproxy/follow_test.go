package etcdproxy_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/store/etcd"
)

// wire is a network connection's way to an address, which can be cut.
type wire struct {
	listener net.Listener
	mu       sync.Mutex
	to       string
	cut      bool
	open     map[net.Conn]bool
	running  sync.WaitGroup
}

func newWire(t *testing.T, to string) *wire {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	w := &wire{listener: l, to: to, open: map[net.Conn]bool{}}
	w.running.Go(func() {
		for {
			front, err := l.Accept()
			if err != nil {
				return
			}
			to := w.end()
			behind, err := net.Dial("tcp", to)
			if err != nil || !w.take(to, front, behind) {
				front.Close()
				continue
			}
			for _, way := range [][2]net.Conn{{front, behind}, {behind, front}} {
				w.running.Go(func() {
					_, _ = io.Copy(way[0], way[1]) // until either side ends
					front.Close()
					behind.Close()
				})
			}
		}
	})
	t.Cleanup(func() { l.Close(); w.set(true); w.running.Wait() })
	return w
}

func (w *wire) end() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.to
}

// lead points the wire at another address.
func (w *wire) lead(to string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.to = to
}

// take keeps connections, unless the wire is cut, or was led elsewhere while they were made.
func (w *wire) take(to string, conns ...net.Conn) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	good := !w.cut && to == w.to
	for _, c := range conns {
		if w.open[c] = true; !good {
			c.Close()
		}
	}
	return good
}

// set cuts the wire, or mends it.
func (w *wire) set(cut bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for c := range w.open {
		c.Close()
	}
	clear(w.open)
	w.cut = cut
}

// followed is what a follower was told, and its picture.
type followed struct {
	mu     sync.Mutex
	lists  int
	events []string
	errs   []string
	known  map[string]string
}

func (f *followed) following() registry.Following {
	return registry.Following{
		Snapshot: func(_ registry.Range, p registry.Part) {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.lists++
			for _, rec := range p.Records {
				f.known[rec.Key] = string(rec.Value)
			}
		},
		Changes: func(_ registry.Range, c registry.Changes) {
			f.mu.Lock()
			defer f.mu.Unlock()
			for _, e := range c.Events {
				key := e.Key[strings.LastIndexByte(e.Key, '/')+1:]
				if e.Deleted {
					delete(f.known, e.Key)
					f.events = append(f.events, "-"+key)
				} else {
					f.known[e.Key] = string(e.Value)
					f.events = append(f.events, key+"="+string(e.Value))
				}
			}
		},
		State: func(err error) {
			f.mu.Lock()
			defer f.mu.Unlock()
			if err != nil {
				f.errs = append(f.errs, err.Error())
			}
		},
	}
}

func (f *followed) take() (events, errs []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	events, errs = f.events, f.errs
	f.events, f.errs = nil, nil
	return events, errs
}

// await waits until one more event was told, and returns all.
func (f *followed) await(t *testing.T, last string) (all, errs []string) {
	t.Helper()
	if !within(30*time.Second, func() bool {
		more, why := f.take()
		all, errs = append(all, more...), append(errs, why...)
		return slices.Contains(all, last)
	}) {
		t.Fatalf("told %q, want %q at last; %q", all, last, errs)
	}
	return all, errs
}

// within waits until something is so, and says whether it was in time.
func within(limit time.Duration, so func() bool) bool {
	for end := time.Now().Add(limit); !so(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// following is a machine that follows its assignments, and the client that writes them.
type following struct {
	*testing.T
	*cluster
	told  *followed
	ended chan error // with why it is no longer followed
}

func (c *cluster) follow(t *testing.T, store registry.Store) *following {
	f := &following{t, c, &followed{known: map[string]string{}}, make(chan error, 1)}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		own := []registry.Range{registry.Prefix(registry.AssignmentsOf(machineA))}
		f.ended <- registry.Follow(ctx, store, own, f.told.following(), logger(t))
	})
	t.Cleanup(running.Wait)
	t.Cleanup(cancel)
	f.put("begin", "")
	if !within(20*time.Second, func() bool {
		f.told.mu.Lock()
		defer f.told.mu.Unlock()
		_, seen := f.told.known[registry.AssignmentsOf(machineA)+"begin"]
		return seen
	}) {
		t.Fatal("nothing is followed")
	}
	f.told.take()
	return f
}

func (f *following) write(op registry.Op) {
	f.Helper()
	_, err := f.inside.Commit(f.Context(), nil, []registry.Op{op})
	must(f.T, err)
}

func (f *following) put(name, value string) {
	f.Helper()
	f.write(registry.Op{Key: registry.AssignmentsOf(machineA) + name, Value: []byte(value)})
}

func (f *following) remove(name string) {
	f.Helper()
	f.write(registry.Op{Delete: registry.Single(registry.AssignmentsOf(machineA) + name)})
}

// want checks what was told until the last event; when history was lost that is
// a difference, in any order.
func (f *following) want(events string, lost bool) {
	f.Helper()
	got, errs := f.told.await(f.T, events[strings.LastIndexByte(events, ' ')+1:])
	if lost {
		slices.Sort(got)
	}
	if strings.Join(got, " ") != events {
		f.Errorf("told %s, want %s", strings.Join(got, " "), events)
	}
	if len(errs) > 0 {
		f.Errorf("the machine heard of %q", errs)
	}
	if f.told.lists != 1 {
		f.Errorf("the first list was told %d times", f.told.lists)
	}
}

// TestFollow_ThroughABrokenWire: what happened meanwhile is told event by event
// while the gate remembers it, whatever etcd does, else as the difference.
func TestFollow_ThroughABrokenWire(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	w := newWire(t, c.open(t, c.member.Connection(), nil))
	f := c.follow(t, c.as(t, machineA, w.listener.Addr().String()))
	f.put("same", "1")
	f.put("a", "1")
	f.put("b", "1")
	f.put("c", "1")
	f.want("same=1 a=1 b=1 c=1", false)

	w.set(true)
	f.put("a", "2")
	f.put("a", "3")
	f.remove("b")
	compactable{c.inside, t, c.member}.Compact(c.now(t))
	w.set(false)
	f.put("end", "1")
	f.want("a=2 a=3 -b end=1", false)

	w.set(true)
	f.put("a", "4")
	f.put("a", "5")
	f.remove("c")
	f.put("d", "1")
	f.put("e", "1")
	f.remove("e")
	w.lead(c.open(t, c.member.Connection(), nil)) // another gate, which has seen nothing of that
	w.set(false)
	f.put("end", "2")
	f.want("-c a=5 d=1 end=2", true)
}

// TestFollow_GateCutOff: a gate whose way to etcd is broken tells later what
// happened, or that it doesn't know.
func TestFollow_GateCutOff(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	w := newWire(t, c.open(t, c.member.Connection(), everything))
	backend := dial(t, w.listener.Addr().String(), c.credentials(t, pki.Machine, machineB).ClientTLS())
	f := c.follow(t, c.as(t, machineA, c.open(t, backend, nil)))
	f.put("a", "1")
	f.put("b", "1")
	f.want("a=1 b=1", false)

	w.set(true)
	f.put("a", "2")
	f.remove("b")
	w.set(false)
	f.put("end", "1")
	f.want("a=2 -b end=1", false)

	w.set(true)
	f.put("a", "3")
	f.put("a", "4")
	f.put("c", "1")
	other := c.open(t, c.member.Connection(), everything)
	behind := c.follow(t, c.as(t, machineA, other))
	behind.put("d", "1")
	behind.told.await(t, "d=1") // so that it has begun
	behind.put("d", "2")        // and was told more since, as any etcd was
	w.lead(other)
	w.set(false)
	f.put("end", "2")
	f.want("a=4 begin= c=1 d=2 end=2", true)
}

// TestFollow_GateWithoutEtcd: machines leave a gate that lost its way to etcd for
// one that has one.
func TestFollow_GateWithoutEtcd(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	behind := c.open(t, c.member.Connection(), everything)
	w := newWire(t, behind)
	secure := c.credentials(t, pki.Machine, machineB).ClientTLS()
	gates := []string{c.open(t, dial(t, w.listener.Addr().String(), secure), nil), c.open(t, dial(t, behind, secure), nil)}
	var all []*following
	for range 6 { // each begins with one of the two
		conn, err := etcd.Dial(gates, c.credentials(t, pki.Machine, machineA).ClientTLS())
		must(t, err)
		t.Cleanup(func() { conn.Close() })
		all = append(all, c.follow(t, etcd.NewStore(conn, etcd.DefaultPrefix)))
	}
	w.set(true)
	all[0].put("after", "1")
	for _, f := range all {
		f.told.await(t, "after=1")
	}
}

// TestRestoredRegistry: neither machines nor gates go on from what they knew of a
// registry that was restored to an earlier state.
func TestRestoredRegistry(t *testing.T) {
	t.Parallel()
	c, backup := newCluster(t), newCluster(t)
	backup.authority = c.authority
	w := newWire(t, c.open(t, c.member.Connection(), everything))
	restored := backup.open(t, backup.member.Connection(), everything)
	backend := dial(t, w.listener.Addr().String(), c.credentials(t, pki.Machine, machineB).ClientTLS())
	_, address, gate := c.serve(t, backend, nil)
	front := c.follow(t, c.as(t, machineA, address))
	front.put("seen", "1")
	front.told.await(t, "seen=1") // so that the gate has begun
	machine := c.follow(t, c.as(t, machineA, w.listener.Addr().String()))
	front.told.await(t, "begin=")
	for last := c.now(t) - 1; backup.now(t) < last; { // all but the last change is in the backup
		_, err := backup.inside.Commit(t.Context(), nil, []registry.Op{{Key: registry.AssignmentsOf(machineA) + "before"}})
		must(t, err)
	}
	w.lead(restored)
	w.set(true)
	w.set(false)
	for what, ended := range map[string]<-chan error{"machine": machine.ended, "gate": gate} {
		select {
		case err := <-ended:
			if !errors.Is(err, registry.ErrRestored) {
				t.Errorf("%s: %v, want ErrRestored", what, err)
			}
		case <-time.After(30 * time.Second):
			t.Errorf("%s: goes on", what)
		}
	}
}

// TestWatch_WhoDoesNotRead: a client that doesn't read is disconnected instead
// of filling memory.
func TestWatch_WhoDoesNotRead(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	conn := dial(t, c.open(t, c.member.Connection(), nil), c.credentials(t, pki.Machine, machineA).ClientTLS())
	stream, err := conn.Watch.Watch(t.Context())
	must(t, err)
	own := registry.Prefix(etcd.DefaultPrefix + registry.ObservedOf(machineA))
	must(t, stream.Send(&etcdserverpb.WatchRequest{RequestUnion: &etcdserverpb.WatchRequest_CreateRequest{
		CreateRequest: &etcdserverpb.WatchCreateRequest{Key: []byte(own.From), RangeEnd: []byte(own.To)}}}))
	_, err = stream.Recv()
	must(t, err)
	for range 20 { // gRPC itself holds some
		_, err := c.inside.Commit(t.Context(), nil, []registry.Op{{Key: registry.ObservedKey(machineA, "a.service"), Value: make([]byte, 1<<20)}})
		must(t, err)
	}
	for err == nil {
		_, err = stream.Recv()
	}
	if !strings.Contains(err.Error(), "not read in time") {
		t.Errorf("the stream ends with %v", err)
	}
}

// TestCopy_ThroughGate: a copy that is asked for the current state gets it,
// however idle its own ranges are, and its watch survives a broken connection.
func TestCopy_ThroughGate(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	w := newWire(t, c.open(t, c.member.Connection(), everything))
	store := c.as(t, machineA, w.listener.Addr().String())
	mirror := registry.NewCache(store, []registry.Range{registry.Prefix(registry.UnitsPrefix), registry.Prefix(registry.FilesPrefix)}, logger(t))
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = mirror.Run(ctx) })
	defer running.Wait()
	defer cancel()
	for i := range 6 {
		if i == 3 {
			w.set(true)
			w.set(false)
		}
		key := registry.UnitsPrefix + "a"
		if i%2 == 1 {
			key = registry.TokensPrefix + "b" // in no range of the copy
		}
		at, err := c.inside.Commit(t.Context(), nil, []registry.Op{{Key: key, Value: fmt.Append(nil, i)}})
		must(t, err)
		fresh, end := context.WithTimeout(t.Context(), 20*time.Second)
		for err = mirror.Fresh(fresh); err != nil && fresh.Err() == nil; {
			err = mirror.Fresh(fresh)
		}
		end()
		must(t, err)
		if mirror.Revision() < at {
			t.Errorf("write %d was at revision %d, the copy is at %d", i, at, mirror.Revision())
		}
	}
	if rec, _ := mirror.Get(registry.UnitsPrefix + "a"); string(rec.Value) != "4" {
		t.Errorf("the copy has %q, want the last value", rec.Value)
	}
}

// TestCopy_GateReconnected: a gate that was cut off tells progress though nothing
// has happened since.
func TestCopy_GateReconnected(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	w := newWire(t, c.open(t, c.member.Connection(), everything))
	backend := dial(t, w.listener.Addr().String(), c.credentials(t, pki.Machine, machineB).ClientTLS())
	store := c.as(t, machineA, c.open(t, backend, everything))
	mirror := registry.NewCache(store, []registry.Range{registry.Prefix(registry.UnitsPrefix)}, logger(t))
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	var running sync.WaitGroup
	running.Go(func() { _ = mirror.Run(ctx) })
	defer running.Wait()
	defer cancel()
	must(t, mirror.Fresh(ctx))
	w.set(true)
	_, err := c.inside.Commit(t.Context(), nil, []registry.Op{{Key: registry.TokensPrefix + "x"}})
	must(t, err)
	w.set(false)
	for err = mirror.Fresh(ctx); err != nil && ctx.Err() == nil; {
		err = mirror.Fresh(ctx)
	}
	must(t, err)
}
