package restore

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/learner"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/member"
	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/registry/store/storetest"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

func testMachine(t *testing.T, name string) (config.Config, *identity.Identity) {
	c := config.Defaults()
	c.DataDir, c.RunDir, c.PeerPort, c.Address = t.TempDir(), t.TempDir(), storetest.FreePort(), "127.0.0.1"
	return c, &identity.Identity{Cluster: "test", Machine: registry.MachineID(strings.Repeat(name, 32)), Address: "127.0.0.1", KeyPrefix: "/clusterd/"}
}

// survivor returns a stopped machine with a complete copy, which it has got from a real leader
// after so many writes. That leader is gone.
func survivor(t *testing.T, writes int) (config.Config, *identity.Identity) {
	needs.Root(t)
	log := slog.New(slog.DiscardHandler)
	first, firstID := testMachine(t, "a")
	c, id := testMachine(t, "b")
	must(t, identity.WriteAuthorities(identity.PKI(first.DataDir), firstID, time.Now()))
	must(t, os.CopyFS(c.DataDir, os.DirFS(first.DataDir)))
	must(t, identity.Write(c.DataDir, id))
	voterConfig := member.EtcdConfig(first, firstID)
	voterConfig.Log = log
	voter, err := etcd.StartMember(t.Context(), voterConfig)
	must(t, err)
	defer func() { must(t, voter.Stop(t.Context())) }()
	<-voter.Ready()
	store := etcd.NewStore(voter.Connection(), id.KeyPrefix)
	must(t, commitAll(t.Context(), store, []registry.Op{
		{Key: registry.ClusterKey, Value: registry.Encode(&registry.Cluster{Id: "test", Epoch: 1})},
		{Key: registry.MachineKey(firstID.Machine), Value: registry.Encode(&registry.Machine{EtcdPeer: voterConfig.Advertise})},
		{Key: registry.MachineKey(id.Machine), Value: registry.Encode(version.Current.MarkMachine(
			&registry.Machine{EtcdPeer: id.HostPort(c.PeerPort), Learner: &registry.LearnerReport{}}))},
		{Key: registry.AliveKey(firstID.Machine)}, {Key: registry.AliveKey(id.Machine)},
	}))
	var running sync.WaitGroup
	for range 50 {
		running.Go(func() {
			for range writes / 50 {
				if _, err := store.Commit(t.Context(), nil, []registry.Op{{Key: registry.UnitKey("db.service")}}); err != nil {
					t.Error(err)
				}
			}
		})
	}
	running.Wait()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer running.Wait()
	defer cancel()
	leader := etcd.Membership{Store: store, Cluster: voter.Client(), Machine: firstID.Machine, Precondition: registry.Precondition{Key: registry.LeaderKey}, Log: log}
	records := registry.NewCache(store, []registry.Range{registry.Prefix(registry.ClusterPrefix)}, log)
	running.Go(func() { _ = leader.Run(ctx) })
	running.Go(func() { _ = records.Run(ctx) })
	var report learner.Report
	keeper := learner.Controller{Etcd: member.EtcdConfig(c, id), Log: log, FetchKeys: func(context.Context) error { return nil }, Report: func(r learner.Report) { report = r }}
	keeper.Etcd.Dir, keeper.Etcd.QuotaBytes = c.CopyDir(), 1
	defer keeper.Stop()
	for report.Synced == 0 {
		keeper.Reconcile(ctx, store, records.View())
		if !backoff.Sleep(ctx, 20*time.Millisecond) {
			t.Fatalf("the copy is not complete: %+v", report)
		}
	}
	if alarms, err := voter.Client().AlarmList(ctx); err != nil || len(alarms.Alarms) > 0 {
		t.Fatalf("the second machine's small quota stops the cluster: %v, %v", alarms, err)
	}
	return c, id
}

func agree() error { return nil }

func checkRecovered(t *testing.T, c config.Config, id *identity.Identity) {
	t.Helper()
	must(t, withMember(t.Context(), member.EtcdConfig(c, id), id.KeyPrefix, func(store *etcd.Store) error {
		for key, want := range map[string]int{registry.UnitKey("db.service"): 1, registry.LearnerKey: 0} {
			if found, err := store.Range(t.Context(), registry.Single(key)); err != nil || len(found.Records) != want {
				t.Errorf("%d records %s, want %d: %v", len(found.Records), key, want, err)
			}
		}
		return commitAll(t.Context(), store, []registry.Op{{Key: registry.UnitKey("new.service")}})
	}))
	if now, err := identity.Read(c.DataDir); err != nil || now.Epoch <= 1 {
		t.Errorf("identity %+v, %v", now, err)
	}
}

//test:slow it runs etcd
func TestRecoverFromACopyThatBeganWithASnapshot(t *testing.T) {
	t.Parallel()
	c, id := survivor(t, 1300) // more than a leader keeps in its log
	var said strings.Builder
	must(t, Recover(t.Context(), c, &said, agree))
	rest, found := said.String(), false
	for _, step := range []string{"start clusterd", "clusterctl machine confirm-dead", "clusterctl volume promote"} {
		if _, rest, found = strings.Cut(rest, step); !found {
			t.Fatalf("%q is not the next step in:\n%s", step, &said)
		}
	}
	checkRecovered(t, c, id)
}

//test:slow it runs etcd
func TestRecoverFromACopyAsksAndCanBeRepeated(t *testing.T) {
	t.Parallel()
	c, id := survivor(t, 50)
	stamp := learner.ReadStamp(c.CopyDir())
	must(t, learner.Stamp{EtcdID: stamp.EtcdID}.Write(c.CopyDir()))
	if err := Recover(t.Context(), c, io.Discard, agree); !errors.Is(err, errIncomplete) {
		t.Errorf("with a copy that was never complete: %v", err)
	}

	stamp.Complete = time.Now().Add(-50 * time.Hour)
	must(t, stamp.Write(c.CopyDir()))
	var said strings.Builder
	no := errors.New("no")
	if err := Recover(t.Context(), c, &said, func() error { return no }); !errors.Is(err, no) || !strings.Contains(said.String(), ", 50h") {
		t.Errorf("with an old copy: %v: %s", err, &said)
	}
	if voter, _ := etcd.IsVoter(c.CopyDir()); voter || learner.ReadStamp(c.CopyDir()).EtcdID != stamp.EtcdID {
		t.Error("the copy was changed without consent")
	}

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	if err := Recover(ctx, c, io.Discard, func() error { interrupt(); return nil }); !errors.Is(err, context.Canceled) {
		t.Fatalf("interrupted: %v", err)
	}
	if id.HasMember(c) || learner.ReadStamp(c.CopyDir()).EtcdID != 0 {
		t.Error("clusterd would start the data of an unfinished recovery")
	}
	must(t, Recover(t.Context(), c, io.Discard, agree))
	checkRecovered(t, c, id)
}
