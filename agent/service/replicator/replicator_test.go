package replicator

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/service/replicator/host"
	"github.com/clusterd/clusterd/agent/volume/pool"
	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/store/storetest"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site is machines with real pools, which talk over loopback.
type site struct {
	*testing.T
	ctx       context.Context
	authority *pki.Authority
	port      int
	machines  []*machine
	order     *registry.Dataset
}

type machine struct {
	*replicator
	id, pkiDir, address string
}

func newSite(t *testing.T) (s *site, primary, standby *machine) {
	needs.Root(t)
	needs.Program(t, "btrfs", "btrfs-progs")
	t.Parallel()
	authority, err := pki.NewAuthority("test", "cluster", time.Now())
	must(t, err)
	s = &site{T: t, ctx: t.Context(), authority: authority, port: storetest.FreePort()}
	primary, standby = s.add("a", "127.0.0.2"), s.add("b", "127.0.0.3")
	s.order = &registry.Dataset{Volumes: []string{"data"}, Copies: 2, MaxLossMs: 60_000, Term: &registry.Term{Epoch: 1, Count: 1},
		Primary: primary.id, Standbys: []string{standby.id}, Addresses: map[string]string{primary.id: primary.address, standby.id: standby.address}}
	return s, primary, standby
}

func (s *site) add(letter, address string) *machine {
	data := s.TempDir()
	h, err := host.System(store.New(data, filepath.Join(data, "run")), address, s.port)
	must(s.T, err)
	m := &machine{newReplicator(h, slog.New(slog.DiscardHandler)), strings.Repeat(letter, 32), s.TempDir(), address}
	m.pki = pki.Dir{Path: m.pkiDir}
	cert, key, err := s.authority.NewCertificate(pki.Identity{Cluster: "test", Role: pki.Machine, Name: m.id}, nil, time.Now())
	must(s.T, errors.Join(err, m.pki.Write(pki.CACertificate, s.authority.CertificatePEM()), m.pki.Write(pki.MachineCertificate, cert), m.pki.Write(pki.MachineKey, key)))
	s.Cleanup(func() {
		m.workers.Wait()
		_ = unix.Unmount(m.store.Volumes().PoolDir(), unix.MNT_DETACH) // not every test mounts it
	})
	s.machines = append(s.machines, m)
	return m
}

// tell changes the order, and gives it to the primary and the standby.
func (s *site) tell(change func(o *registry.Dataset)) {
	s.order = proto.CloneOf(s.order)
	change(s.order)
	for _, m := range s.machines[:2] {
		m.take(s.ctx, replica.Orders{
			Machine: m.id, PKI: m.pkiDir, FenceEnded: filepath.Join(m.pkiDir, "ended"), SharedDisk: true,
			Datasets: map[string]replica.Order{"data": {Record: registry.Encode(s.order)}},
		})
	}
}

func (s *site) await(m *machine, what string, holds func(*registry.DatasetReplica) bool) (r *registry.DatasetReplica) {
	s.Helper()
	for end := time.Now().Add(2 * time.Minute); time.Now().Before(end) && backoff.Sleep(s.ctx, 20*time.Millisecond); {
		reports, _ := m.allReports()
		if r, _ = registry.Decode[registry.DatasetReplica](registry.Record{Value: reports["data"].Record}); r != nil && r.Term.Compare(s.order.Term) == 0 && holds(r) {
			return r
		}
	}
	s.Fatalf("never: %s; last seen: %v", what, r)
	return nil
}

func inSync(r *registry.DatasetReplica) bool { return len(r.InSync) == 1 }

func (s *site) write(m *machine, text string) {
	s.Helper()
	must(s.T, os.MkdirAll(m.store.Volumes().Dir("data"), 0o755))
	must(s.T, os.WriteFile(m.store.Volumes().Dir("data")+"/file", []byte(text), 0o644))
}

// elect begins an election, and promotes a machine's newest snapshot.
func (s *site) elect(m *machine) (text string) {
	s.Helper()
	s.tell(func(o *registry.Dataset) { o.Term.Count++; o.Phase = registry.DatasetPhase_DATASET_ELECTING })
	origin := s.await(m, "it reports its snapshot", func(r *registry.DatasetReplica) bool { return r.Newest != "" }).Newest
	s.tell(func(o *registry.Dataset) {
		o.Term.Count++
		o.Phase, o.Primary, o.Standbys, o.Origin, o.Started = registry.DatasetPhase_DATASET_SERVING, m.id, []string{o.Primary}, origin, true
	})
	s.await(m, "the new holder replicates", inSync)
	got, err := os.ReadFile(m.store.Volumes().Dir("data") + "/file")
	must(s.T, err)
	return string(got)
}

// Streams that are cut, damaged or not the primary's leave the last good copy whole.
func TestBadStreamsChangeNothing(t *testing.T) {
	s, primary, standby := newSite(t)
	s.write(primary, "good")
	s.tell(func(*registry.Dataset) {})
	s.await(primary, "the plain volume is replicated", inSync)
	d := primary.find("data")
	d.endStreams() // the test sends from here on
	s.write(primary, strings.Repeat("bad", 100_000))
	d.mu.Lock()
	known := d.newest()
	id, err := d.snapshot()
	d.mu.Unlock()
	must(t, err)
	var stream bytes.Buffer
	must(t, pool.Send(s.ctx, d.path(id), d.path(known), &stream))
	whole, damaged := stream.Bytes(), slices.Clone(stream.Bytes())
	damaged[len(damaged)/2]++
	const endCommand = 10 // bytes

	stranger := s.add("c", "127.0.0.4")
	for _, tt := range []struct {
		name   string
		from   *machine
		term   uint64
		id     registry.SnapshotID
		stream []byte
		cut    error
	}{
		{"of another machine", stranger, 1, id, whole, nil},
		{"of another term", primary, 2, id, whole, nil},
		{"of an older snapshot", primary, 1, registry.SnapshotID{Epoch: 1, Count: 1}, whole, nil},
		{"damaged", primary, 1, id, damaged, nil},
		{"cut in a command", primary, 1, id, whole[:len(whole)/2], io.ErrClosedPipe},
		{"cut between two commands", primary, 1, id, whole[:len(whole)-endCommand], io.ErrClosedPipe},
		{"empty", primary, 1, id, nil, nil},
	} {
		p := tt.from.newPeer(standby.id, "data", &registry.Term{Epoch: 1, Count: tt.term}, func() string { return standby.address })
		err := p.send(s.ctx, transfer{id: tt.id, known: known, at: time.Now()}, func(_ context.Context, w io.Writer) error {
			_, err := w.Write(tt.stream)
			return errors.Join(err, tt.cut)
		})
		if p.close(); err == nil {
			t.Errorf("a stream that is %s was taken", tt.name)
		}
	}
	if got := s.elect(standby); got != "good" {
		t.Errorf("the standby has %.20q", got)
	}
	kept := s.await(primary, "the former primary keeps its writes", func(r *registry.DatasetReplica) bool { return len(r.Kept) == 1 && r.Live == nil }).Kept[0]
	if got, _ := os.ReadFile(kept + "/data/file"); !bytes.HasPrefix(got, []byte("bad")) {
		t.Errorf("the kept snapshot has %.20q", got)
	}
	if _, err := primary.store.Volumes().Ensure("data"); err == nil || !strings.Contains(err.Error(), "does not hold it") {
		t.Errorf("the former holder gives out its volume: %v", err)
	}
}

func TestAnotherVolumeOfTheNameIsLeftAlone(t *testing.T) {
	s, primary, standby := newSite(t)
	s.write(primary, "ours")
	s.write(standby, "theirs")
	s.tell(func(*registry.Dataset) {})
	s.await(primary, "the holder names the cause", func(r *registry.DatasetReplica) bool {
		return strings.Contains(r.StandbyProblems[standby.id], "another volume of that name") && len(r.InSync) == 0
	})
	if got, _ := os.ReadFile(standby.store.Volumes().Dir("data") + "/file"); string(got) != "theirs" {
		t.Fatalf("the standby's own volume has %q", got)
	}
	must(t, os.RemoveAll(standby.store.Volumes().Dir("data")))
	s.await(primary, "it is replicated once that is gone", inSync)
	if got := s.elect(standby); got != "ours" {
		t.Errorf("the standby has %q", got)
	}
}

// A primary with a new disk must not replicate an empty volume over its standby.
func TestPrimaryWithoutDataDoesNotBeginEmpty(t *testing.T) {
	s, primary, _ := newSite(t)
	s.tell(func(o *registry.Dataset) { o.Started = true })
	s.await(primary, "it says so", func(r *registry.DatasetReplica) bool {
		return strings.Contains(r.Problem, "lacks the data") && !r.HasData()
	})
	if reports, _ := primary.allReports(); reports["data"].Serves {
		t.Error("units may start on it")
	}
}

// Taking Copies= out again must let a unit start whose volume can't be put into the pool.
func TestUnwantedVolumeStaysPlain(t *testing.T) {
	s, primary, _ := newSite(t)
	s.write(primary, "plain")
	s.tell(func(o *registry.Dataset) { o.Unwanted = true })
	r := s.await(primary, "it says so", func(r *registry.DatasetReplica) bool { return strings.Contains(r.Problem, "stays a plain directory") })
	reports, _ := primary.allReports()
	if _, pooled := primary.store.Volumes().Pooled("data"); pooled || !reports["data"].Serves || len(r.InSync) > 0 {
		t.Errorf("in the pool: %v; units may start: %v; in sync: %v", pooled, reports["data"].Serves, r.InSync)
	}
}

// Without the age of a copy, the leader trusts the primary's last report, which may be out of date.
func TestAgeOfCopySurvivesRestartDuringElection(t *testing.T) {
	s, primary, standby := newSite(t)
	s.write(primary, "one")
	s.tell(func(*registry.Dataset) {})
	s.await(primary, "the volume is replicated", inSync)
	s.tell(func(o *registry.Dataset) { o.Term.Count++; o.Phase = registry.DatasetPhase_DATASET_ELECTING })
	before := s.await(standby, "it reports its age", func(r *registry.DatasetReplica) bool { return r.BehindMs > 0 })

	restarted := newDataset(standby.replicator, "data")
	restarted.follow(s.ctx, order{Dataset: s.order})
	report, _ := restarted.report()
	after, err := registry.Decode[registry.DatasetReplica](registry.Record{Value: report.Record})
	must(t, err)
	if after.BehindMs != before.BehindMs {
		t.Errorf("the copy was %d ms behind, and is %d ms behind after a restart", before.BehindMs, after.BehindMs)
	}
}
