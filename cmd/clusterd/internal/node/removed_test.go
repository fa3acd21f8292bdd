package node

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/member"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/store/storetest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newControl serves the gate of a control machine over its etcd member, and returns
// what a second machine of the cluster has.
func newControl(t *testing.T) (*controller, *daemon) {
	t.Helper()
	log := slog.New(slog.NewTextHandler(t.Output(), nil))
	dir, id := t.TempDir(), &identity.Identity{Cluster: "test", Machine: "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", Address: "127.0.0.1", KeyPrefix: "/clusterd/"}
	must(t, identity.WriteAuthorities(identity.PKI(dir), id, time.Now()))
	d := newMachine(t, dir, id, log)
	running, err := d.supervisor.Resume(t.Context())
	must(t, err)
	t.Cleanup(func() { must(t, member.Stop(running)) })
	<-running.Ready()

	ctx, cancel := context.WithCancel(t.Context())
	c := d.newController(running.Connection(), running, func(error) {})
	copied := registry.NewCache(c.store, server.CacheRanges(), log)
	l, err := listen("the gate", "GatePort", d.id.Identity, d.GatePort)
	must(t, err)
	g, err := c.newGate(ctx, copied)
	must(t, err)
	served, followed := make(chan error, 1), make(chan error, 1)
	go func() { served <- g.Serve(l) }()
	go func() { followed <- copied.Run(ctx) }()
	t.Cleanup(func() { cancel(); g.Stop(); must(t, <-served); <-followed })

	dir, id = t.TempDir(), &identity.Identity{
		Cluster: "test", Machine: "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb", Address: "127.0.0.2", KeyPrefix: "/clusterd/",
		Gates: []string{l.Addr().String()},
	}
	authority, err := d.id.PKI.Authority()
	must(t, err)
	cert, key, err := authority.NewCertificate(pki.Identity{Cluster: "test", Role: pki.Control, Name: string(id.Machine)}, []string{id.Address}, time.Now())
	must(t, err)
	files := identity.PKI(dir)
	must(t, errors.Join(files.Write(pki.CACertificate, authority.CertificatePEM()),
		files.Write(pki.MachineCertificate, cert), files.Write(pki.MachineKey, key), identity.Write(dir, id)))
	return c, newMachine(t, dir, id, log)
}

// newMachine is a daemon without systemd, gossip and API, over the credentials in a data directory.
func newMachine(t *testing.T, dataDir string, id *identity.Identity, log *slog.Logger) *daemon {
	t.Helper()
	self, err := identity.Open(dataDir, id)
	must(t, err)
	d := &daemon{Config: config.Defaults(), id: self, log: log}
	d.DataDir, d.RunDir, d.PeerPort, d.GatePort = dataDir, t.TempDir(), storetest.FreePort(), storetest.FreePort()
	d.proxyHost = proxyHost{dataDir: dataDir, portsChanged: d.paths.hint, log: log}
	d.proxy = d.newInstaller()
	d.connectMember()
	return d
}

// Only the word that a machine was removed makes it give up its etcd data and its
// identity: no other refusal does, nor one by a gate that is behind.
func TestRemovalIsCertain(t *testing.T) {
	control, d := newControl(t)
	ctx := t.Context()
	must(t, os.Mkdir(d.EtcdDir(), 0o700))
	kept := func(why string) {
		t.Helper()
		if err := d.supervisor.PutAsideIfRemoved(ctx, 7, member.ErrEnded); !errors.Is(err, member.ErrEnded) {
			t.Errorf("%s: its member ended: %v", why, err)
		}
		if _, err := os.Stat(d.EtcdDir()); err != nil {
			t.Errorf("%s: %v", why, err)
		}
		if identity.WasRemoved(ctx, d.DataDir) {
			t.Errorf("%s: it counts as removed", why)
		}
	}
	write := func(op registry.Op) {
		t.Helper()
		_, err := control.store.Commit(ctx, nil, []registry.Op{op})
		must(t, err)
	}
	write(registry.Op{Key: registry.MemberKey(d.id.Machine), Value: registry.Encode(&registry.Member{EtcdId: 7})})
	kept("a member")
	for why, prefix := range map[string]string{"refused for another reason": "/other/", "a member still": d.id.KeyPrefix} {
		d.id.KeyPrefix = prefix
		must(t, identity.Write(d.DataDir, d.id.Identity))
		kept(why)
	}

	write(registry.Op{Key: registry.RemovedKey(d.id.Machine), Value: registry.Encode(&registry.Removed{Who: "admin"})})
	for deadline := time.Now().Add(10 * time.Second); !identity.WasRemoved(ctx, d.DataDir); {
		if time.Now().After(deadline) {
			t.Fatal("removed: it isn't told")
		}
	}
	if err := d.supervisor.PutAsideIfRemoved(ctx, 7, member.ErrEnded); err != nil {
		t.Errorf("removed: %v", err)
	}
	must(t, identity.Forget(d.Config))
	left, err := os.ReadDir(d.DataDir)
	must(t, err)
	for _, entry := range left {
		if name := entry.Name(); name != "etcd.removed" {
			t.Errorf("%s is left", name)
		}
	}
}

// What a machine had open ends with its removal, if it doesn't leave by itself: it
// learns nothing more of the cluster.
func TestRemovedMachineIsCutOff(t *testing.T) {
	control, d := newControl(t)
	conn, err := etcd.Dial(d.id.Gates, d.id.Credentials.ClientTLS(pki.Control))
	must(t, err)
	defer conn.Close()
	store := etcd.NewStore(conn, d.id.KeyPrefix)
	now, err := store.Range(t.Context(), registry.Single(registry.ClusterKey))
	must(t, err)
	files := store.Watch(t.Context(), registry.Single(registry.FilesPrefix+"before"), now.Revision)
	write := func(key string) {
		t.Helper()
		_, err := control.store.Commit(t.Context(), nil, []registry.Op{{Key: key}})
		must(t, err)
	}
	write(registry.FilesPrefix + "before")
	if c := <-files; len(c.Events) != 1 {
		t.Fatalf("before: %+v", c)
	}
	write(registry.RemovedKey(d.id.Machine))
	select {
	case c := <-files:
		if !errors.Is(c.Err, registry.ErrRemoved) {
			t.Errorf("its watch tells %+v", c)
		}
	case <-time.After(10 * time.Second):
		t.Error("its watch lives on")
	}
}

// A gate whose copy of the registry is behind lets a machine in that has joined again.
func TestJoinedAgainAtAGateThatIsBehind(t *testing.T) {
	control, d := newControl(t)
	mark := registry.RemovedKey(d.id.Machine)
	_, err := control.store.Commit(t.Context(), nil, []registry.Op{{Key: mark}})
	must(t, err)
	behind := registry.NewCache(control.store, []registry.Range{registry.Single(mark)}, control.log)
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(10*time.Second, cancel)
	go func() {
		defer cancel()
		for changed := behind.Changed(); behind.Revision() == 0; changed = behind.Changed() {
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	}()
	_ = behind.Run(ctx)
	if err := control.admit(t.Context(), behind, d.id.Machine); !errors.Is(err, registry.ErrRemoved) {
		t.Errorf("removed: %v", err)
	}
	_, err = control.store.Commit(t.Context(), nil, []registry.Op{{Delete: registry.Single(mark)}})
	must(t, err)
	if err := control.admit(t.Context(), behind, d.id.Machine); err != nil {
		t.Errorf("joined again: %v", err)
	}
}

func TestRemovedMachineAtAGateThatHasJustStarted(t *testing.T) {
	control, d := newControl(t)
	unread := registry.NewCache(control.store, server.CacheRanges(), control.log)
	if err := control.admit(t.Context(), unread, d.id.Machine); err != nil {
		t.Errorf("a machine of the cluster: %v", err)
	}
	_, err := control.store.Commit(t.Context(), nil, []registry.Op{{Key: registry.RemovedKey(d.id.Machine)}})
	must(t, err)
	if err := control.admit(t.Context(), unread, d.id.Machine); !errors.Is(err, registry.ErrRemoved) {
		t.Errorf("removed: %v", err)
	}
}

// A machine that was removed waits, also while it has no identity at all, and goes on
// as what it has joined, even if it joined before it began to wait.
func TestRemovedMachineWaitsUntilItJoinsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		join := func(cluster string) {
			id := &identity.Identity{Cluster: cluster, Machine: "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", Address: "127.0.0.1"}
			must(t, errors.Join(identity.WriteAuthorities(identity.PKI(dir), id, time.Now()), identity.Write(dir, id)))
		}
		join("old")
		d := newMachine(t, dir, &identity.Identity{}, slog.New(slog.DiscardHandler))
		time.AfterFunc(5*time.Minute, func() {
			if d.id.PKI.Has(pki.CAKey) || !d.id.PKI.Has(pki.MachineKey) {
				t.Error("it keeps the key of its former cluster's authority, or has none to join again with")
			}
			must(t, identity.Forget(d.Config))
		})
		time.AfterFunc(10*time.Minute, func() { join("new") })
		for _, after := range []time.Duration{10 * time.Minute, 0} {
			began := time.Now()
			d.stayRemoved(t.Context())
			if took := time.Since(began) - after; took < 0 || took > 2*time.Second {
				t.Errorf("it went on %v after it had joined again", took)
			}
		}
	})
}

// Over an outside etcd, which lets it in as before, it doesn't count itself among the
// control machines again: it could not join again then.
func TestRemovedMachineOverAnOutsideEtcd(t *testing.T) {
	store := mem.New(mem.Options{})
	d := &daemon{id: &identity.Store{Identity: &identity.Identity{Machine: "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"}}, log: slog.New(slog.DiscardHandler)}
	_, err := store.Commit(t.Context(), nil, []registry.Op{{Key: registry.RemovedKey(d.id.Machine)}})
	must(t, err)
	if err := d.becomeControl(t.Context(), store); !errors.Is(err, registry.ErrRemoved) {
		t.Errorf("it became one: %v", err)
	}
	if found, err := store.Range(t.Context(), registry.Prefix(registry.MembersPrefix)); err != nil || len(found.Records) != 0 {
		t.Errorf("control machines: %v, %v", found.Records, err)
	}
}

// A prefix that is another cluster's is left alone, too, even if both were begun at the
// same time.
func TestRegistryOfAnotherCluster(t *testing.T) {
	store := mem.New(mem.Options{})
	made := func(cluster string) *daemon {
		return &daemon{
			id:  &identity.Store{DataDir: t.TempDir(), Identity: &identity.Identity{Machine: "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", Cluster: cluster, Bootstrap: true}},
			log: slog.New(slog.DiscardHandler),
		}
	}
	theirs := made("theirs")
	must(t, clusterRecord{id: theirs.id, store: store, log: theirs.log}.create(t.Context()))
	ours := made("ours")
	for _, remedy := range []string{"EtcdEndpoints= or KeyPrefix=", "EtcdEndpoints="} {
		if err := ours.becomeControl(t.Context(), store); !errors.Is(err, errOtherCluster) || !strings.HasSuffix(err.Error(), "correct "+remedy) {
			t.Errorf("it became one: %v", err)
		}
		ours.id.Bootstrap = false // as after it was begun elsewhere
	}
	if found, err := store.Range(t.Context(), registry.Prefix(registry.MembersPrefix)); err != nil || len(found.Records) != 0 {
		t.Errorf("control machines: %v, %v", found.Records, err)
	}
}

// Where an etcd's user has no rights for the cluster's prefix, both are named.
func TestRefusedKeyPrefix(t *testing.T) {
	_, d := newControl(t)
	conn, err := etcd.Dial(d.id.Gates, d.id.Credentials.ClientTLS(pki.Control))
	must(t, err)
	defer conn.Close()
	d.id.KeyPrefix, d.EtcdUser = "/theirs/", "clusterd"
	err = d.becomeControl(t.Context(), etcd.NewStore(conn, d.id.KeyPrefix))
	if !errors.Is(err, registry.ErrRefused) || !strings.Contains(err.Error(), "write under KeyPrefix=/theirs/ as EtcdUser=clusterd: ") {
		t.Errorf("got %v", err)
	}
}

func TestACloneDoesNotWriteItsAddress(t *testing.T) {
	control, d := newControl(t)
	d.containers = store.New(t.TempDir(), t.TempDir())
	key := registry.MachineKey(d.id.Machine)
	_, err := control.store.Commit(t.Context(), nil, []registry.Op{
		{Key: key, Value: registry.Encode(&registry.Machine{Address: "10.0.0.1"})},
		{Key: registry.AliveKey(d.id.Machine), Value: registry.Encode(&registry.Alive{Incarnation: "original"})},
	})
	must(t, err)
	for _, test := range []struct{ boot, want string }{{"clone", "10.0.0.1"}, {"original", d.id.Address}} {
		d.bootID = test.boot
		said := d.writeAddress(t.Context())
		found, err := control.store.Range(t.Context(), registry.Single(key))
		must(t, err)
		m, err := registry.Decode[registry.Machine](found.Records[0])
		must(t, err)
		if m.Address != test.want {
			t.Errorf("after the %s the address is %s, want %s (%v)", test.boot, m.Address, test.want, said)
		}
	}
}
