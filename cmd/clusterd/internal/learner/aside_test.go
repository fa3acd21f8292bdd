package learner

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
)

// secondMachine is the keeper of m2.
type secondMachine struct {
	Controller
	t *testing.T
}

func newSecondMachine(t *testing.T) *secondMachine {
	m := &secondMachine{Controller{Log: slog.New(slog.DiscardHandler), Report: func(Report) {}}, t}
	m.Etcd.Machine, m.Etcd.Dir = "m2", filepath.Join(t.TempDir(), "etcd.copy")
	return m
}

func (m *secondMachine) hasCopy(epoch uint64, revision registry.Revision) {
	stamp := Stamp{EtcdID: 7, Epoch: epoch, Revision: revision, Complete: time.Now()}
	if err := errors.Join(stamp.Write(m.Etcd.Dir), os.MkdirAll(filepath.Join(m.Etcd.Dir, "member", "wal"), 0o700)); err != nil {
		m.t.Fatal(err)
	}
}

type meeting struct {
	epoch    uint64
	writes   int
	isMember bool
}

// meets reconciles with a registry that has chosen no machine for a copy.
func (m *secondMachine) meets(r meeting) {
	synctest.Test(m.t, func(t *testing.T) {
		store := mem.New(mem.Options{})
		ops := []registry.Op{{Key: registry.ClusterKey, Value: registry.Encode(&registry.Cluster{Epoch: r.epoch})}}
		if r.isMember {
			ops = append(ops, registry.Op{Key: registry.MemberKey("m2")})
		}
		for range r.writes {
			if _, err := store.Commit(t.Context(), nil, ops); err != nil {
				t.Fatal(err)
			}
		}
		records := registry.NewCache(store, []registry.Range{registry.Prefix(registry.ClusterPrefix)}, m.Log)
		go func() { _ = records.Run(t.Context()) }()
		synctest.Wait()
		m.Reconcile(t.Context(), store, records.View())
	})
}

func (m *secondMachine) aside() int {
	found, _ := filepath.Glob(m.Etcd.Dir + ".*/member/wal")
	return len(found)
}

func TestANewerCopyIsNeverDeleted(t *testing.T) {
	setBack := meeting{2, 5, false}
	for name, test := range map[string]struct {
		history []meeting
		stays   bool
		aside   int
	}{
		"a third machine joins":                  {[]meeting{{2, 30, true}}, false, 0},
		"the copy is no longer wanted":           {[]meeting{{2, 30, false}}, false, 0},
		"a person restores a backup":             {[]meeting{{3, 5, false}}, false, 0},
		"the disk is set back":                   {[]meeting{setBack}, true, 0},
		"and the cluster store goes on":          {[]meeting{setBack, {2, 30, false}}, true, 0},
		"and a third machine joins":              {[]meeting{setBack, {2, 30, true}, {2, 31, true}}, false, 1},
		"and a backup is restored":               {[]meeting{setBack, {3, 5, false}}, false, 1},
		"a third joins before that is noticed":   {[]meeting{{2, 5, true}}, false, 1},
		"a third joins a registry of an old era": {[]meeting{{1, 30, true}}, false, 1},
	} {
		m := newSecondMachine(t)
		m.hasCopy(2, 20)
		for _, r := range test.history {
			m.meets(r)
		}
		if m.Exists() != test.stays || m.aside() != test.aside {
			t.Errorf("%s: the copy stays: %t, with %d aside; want %t, %d", name, m.Exists(), m.aside(), test.stays, test.aside)
		}
		if test.stays && m.reported.Fault == "" {
			t.Errorf("%s: no fault is reported", name)
		}
	}
}

func TestARemovedMachineKeepsEachNewerCopy(t *testing.T) {
	m := newSecondMachine(t)
	for i := range 2 {
		m.hasCopy(1, registry.Revision(20+i))
		m.meets(meeting{1, 5, false})
		if m.Discard(); m.Exists() || m.aside() != i+1 {
			t.Fatalf("after %d times, %d are aside", i+1, m.aside())
		}
	}
}
