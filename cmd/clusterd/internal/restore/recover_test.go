package restore

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strconv"
	"testing"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/member"
	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/store/membership"
)

// A lost machine's lease may last for a while yet; a unit that is started then must not
// go there.
func TestNoMachineIsAliveBeforeItSaysSo(t *testing.T) {
	const own, lost = registry.MachineID("aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"), registry.MachineID("bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb")
	store := mem.New(mem.Options{})
	lease, err := store.Grant(t.Context(), 0, time.Minute)
	must(t, err)
	_, err = store.Commit(t.Context(), nil, []registry.Op{
		{Key: registry.ClusterKey, Value: registry.Encode(&registry.Cluster{Id: "test", Epoch: 1})},
		{Key: registry.MemberKey(own)}, {Key: registry.MemberKey(lost)},
		{Key: registry.MachineKey(lost)}, {Key: registry.RebootKey(own)},
		{Key: registry.AliveKey(lost), Value: registry.Encode(&registry.Alive{Incarnation: "boot"}), Lease: lease},
	})
	must(t, err)
	epoch, err := raiseEpoch(t.Context(), store, own)
	must(t, err)
	if epoch <= 1 {
		t.Errorf("epoch %d after 1", epoch)
	}
	found, err := store.Range(t.Context(), registry.Everything())
	must(t, err)
	kept := map[string]bool{}
	for _, rec := range found.Records {
		kept[rec.Key] = true
	}
	for key, want := range map[string]bool{
		registry.AliveKey(lost): false, registry.RebootKey(own): false, registry.MemberKey(lost): false,
		registry.MachineKey(lost): true, registry.MemberKey(own): true,
	} {
		if kept[key] != want {
			t.Errorf("%s is there: %t, want %t", key, kept[key], want)
		}
	}
}

func TestRecoverWithManyReboots(t *testing.T) {
	store := mem.New(mem.Options{})
	ops := []registry.Op{{Key: registry.ClusterKey, Value: registry.Encode(&registry.Cluster{Id: "test", Epoch: 1})}}
	for i := range 2 * store.OpsMax() {
		ops = append(ops, registry.Op{Key: registry.RebootKey(registry.MachineID(strconv.Itoa(i)))})
	}
	must(t, commitAll(t.Context(), store, ops))
	_, err := raiseEpoch(t.Context(), store, "own")
	must(t, err)
	if left, err := store.Range(t.Context(), registry.Prefix(registry.SettingsPrefix)); err != nil || len(left.Records) > 0 {
		t.Errorf("%d reboots are left, %v", len(left.Records), err)
	}
}

func TestRecoverIsRefusedOnALearner(t *testing.T) {
	needs.Root(t)
	first, firstID := testMachine(t, "a")
	must(t, identity.WriteAuthorities(identity.PKI(first.DataDir), firstID, time.Now()))
	voterConfig := member.EtcdConfig(first, firstID)
	voterConfig.Log = slog.New(slog.NewTextHandler(t.Output(), nil))
	voter, err := etcd.StartMember(t.Context(), voterConfig)
	must(t, err)
	t.Cleanup(func() { must(t, member.Stop(voter)) })
	<-voter.Ready()

	c, id := testMachine(t, "b")
	ca, err := identity.PKI(first.DataDir).Authority()
	must(t, err)
	peerCA, err := identity.PKI(first.DataDir).PeerAuthority()
	must(t, err)
	must(t, errors.Join(identity.WriteControl(identity.PKI(c.DataDir), id, ca, peerCA, nil, time.Now()), identity.Write(c.DataDir, id)))
	own, members := membership.PeerURL(id.HostPort(c.PeerPort)), voter.Client()
	added, err := members.MemberAddAsLearner(t.Context(), []string{own})
	must(t, err)
	learner := member.EtcdConfig(c, id)
	learner.InitialCluster = fmt.Sprintf("%s=%s,%s=%s", id.Machine, own, firstID.Machine, membership.PeerURL(id.HostPort(first.PeerPort)))
	whileUp := func(do func(*etcd.Store) error) {
		t.Helper()
		must(t, withMember(t.Context(), learner, id.KeyPrefix, do))
	}

	whileUp(func(*etcd.Store) error { return nil })
	if err := Recover(t.Context(), c, io.Discard, func() error { return nil }); !errors.Is(err, errLearner) {
		t.Fatalf("on a learner: %v", err)
	}
	whileUp(func(store *etcd.Store) (err error) {
		for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); {
			if _, err = members.MemberPromote(t.Context(), added.Member.ID); err == nil {
				return commitAll(t.Context(), store, []registry.Op{{Key: registry.ClusterKey, Value: registry.Encode(&registry.Cluster{Id: "test"})}})
			}
		}
		return err
	})
	if err := Recover(t.Context(), c, io.Discard, func() error { return nil }); err != nil {
		t.Errorf("once it is promoted: %v", err)
	}
}
