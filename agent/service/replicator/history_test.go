package replicator

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/service/replicator/host"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/volume/history"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

func (m *rigMachine) data() *dataset { return m.replicator.find("data") }

// takeManual writes a text, and takes a snapshot of it.
func (m *rigMachine) takeManual(text string) history.Snapshot {
	m.rig.Helper()
	m.rig.pass(2 * time.Millisecond)
	m.write("data", text)
	s, err := m.data().history.takeForCaller(m.ctx, api.SnapshotRequest{})
	must(m.rig.T, err)
	return s
}

func (m *rigMachine) deleteSnapshot(s history.Snapshot) {
	m.rig.Helper()
	_, err := m.data().history.deleteForCaller(m.ctx, s)
	must(m.rig.T, err)
}

func (m *rigMachine) listed() api.DatasetSnapshots {
	list, err := m.data().history.listHistory(m.ctx, api.None{})
	must(m.rig.T, err)
	return list
}

// manualTexts returns the content of each manual snapshot, the oldest first.
func (m *rigMachine) manualTexts() string {
	snapshots, _ := filepath.Glob(m.Store.Path("pool", "data", "history", "*-manual"))
	var texts []string
	for _, path := range snapshots {
		text, _ := os.ReadFile(path + "/data/file")
		texts = append(texts, string(text))
	}
	return strings.Join(texts, " ")
}

func (m *rigMachine) getsSnapshots(texts string) {
	m.rig.Helper()
	m.rig.until(m.ID+" has the snapshots "+texts, func() bool { return m.manualTexts() == texts })
}

func (m *rigMachine) keepsSnapshots(texts string) {
	m.rig.Helper()
	if m.rig.pass(2 * offerEvery); m.manualTexts() != texts {
		m.rig.Fatalf("%s has the snapshots %q, want %q", m.ID, m.manualTexts(), texts)
	}
}

// failAt makes an operation fail for the paths that contain a text.
func (m *rigMachine) failAt(operation, part string) {
	m.Inject(func(op, path string) error {
		if op == operation && strings.Contains(path, part) {
			return errors.New("injected fault")
		}
		return nil
	})
}

// slowHistory makes each stream of a manual snapshot from the primary take a while.
func (r *rig) slowHistory(each time.Duration) {
	r.a.replicator.host.Storage = slowSender{r.a.replicator.host.Storage, each}
}

type slowSender struct {
	host.Storage
	each time.Duration
}

func (s slowSender) Send(ctx context.Context, snapshot, parent string, w io.Writer, sources ...string) error {
	if strings.HasSuffix(snapshot, "-manual") && !backoff.Sleep(ctx, s.each) {
		return ctx.Err()
	}
	return s.Storage.Send(ctx, snapshot, parent, w, sources...)
}

func addStandbyC(o *registry.Dataset) { o.Copies, o.Standbys = 3, append(o.Standbys, "c") }

func TestSnapshotsOfEveryKindSurviveThePrimary(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("zero")
		first := r.a.takeManual("one")
		_, err := r.a.data().history.takeForCaller(r.a.ctx, api.SnapshotRequest{Release: "r1"})
		must(t, err)
		r.replicate("two")
		r.pass(time.Hour + time.Minute)
		had := r.a.listed().ByVolume["data"]
		r.a.PowerCut()
		r.b.PowerCut()
		r.b.start()
		r.elect(r.b)
		list := r.b.listed()
		if len(had) != 4 || !slices.Equal(list.ByVolume["data"], had) || !list.Complete {
			r.Fatalf("the holder had %v, and its successor has %+v", had, list)
		}
		_, err = r.b.data().restores.restoreForCaller(r.b.ctx, api.VolumeRestore{ID: "1", Volumes: []string{"data"}, Snapshot: first.String()})
		if got := r.b.read("data"); err != nil || got != "one" {
			r.Errorf("restored %q, %v", got, err)
		}
	})
}

func TestDeletionReachesAStandbyThatWasAway(t *testing.T) {
	withRig(t, func(r *rig) {
		r.tell(addStandbyC)
		r.replicate("zero")
		first := r.a.takeManual("one")
		r.a.takeManual("two")
		r.c.getsSnapshots("one two")
		r.c.PowerCut()
		r.a.deleteSnapshot(first)
		r.b.getsSnapshots("two")
		r.a.PowerCut()
		r.b.PowerCut()
		r.b.start()
		r.elect(r.b)
		r.c.start()
		r.c.getsSnapshots("two")
	})
}

func TestNewPrimaryThatLacksASnapshotDeletesNone(t *testing.T) {
	withRig(t, func(r *rig) {
		r.tell(addStandbyC)
		r.replicate("zero")
		r.b.failAt("Receive", "incoming")
		r.a.takeManual("one")
		r.c.getsSnapshots("one")
		r.a.PowerCut()
		if r.elect(r.b); r.b.listed().Complete {
			r.Error("the new holder takes its list for complete")
		}
		r.b.takeManual("two")
		r.c.keepsSnapshots("one two")
	})
}

func TestSetBackPrimaryDeletesNoSnapshot(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.pass(time.Minute)
		before := r.a.Image()
		r.a.takeManual("one") // the data is the same, so the primary goes on
		r.b.getsSnapshots("one")
		r.a.SetBack(before)
		r.a.start()
		r.b.keepsSnapshots("one")
		if !r.a.serves("data") || r.a.listed().Complete {
			r.Errorf("it serves: %v; it lists %+v", r.a.serves("data"), r.a.listed())
		}
	})
}

func TestStandbyFollowsExpiry(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("zero")
		for _, release := range strings.Fields("a b c d e f g h i j k l") {
			_, err := r.a.data().history.takeForCaller(r.a.ctx, api.SnapshotRequest{Release: release})
			must(t, err)
			r.pass(time.Second)
		}
		if a, b := r.a.listed().ByVolume["data"], r.b.listed().ByVolume["data"]; len(a) != 11 || !slices.Equal(a, b) {
			r.Errorf("the primary has %v, the standby %v", a, b)
		}
	})
}

func TestSlowSnapshotHoldsUpAMoveButNoRound(t *testing.T) {
	withRig(t, func(r *rig) {
		r.slowHistory(90 * time.Second)
		r.replicate("zero")
		r.a.takeManual("one")
		r.tell(func(o *registry.Dataset) { o.Successor = "b" })
		for _, text := range strings.Fields("a b c d e") {
			r.replicate(text)
		}
		if report := r.a.report("data"); r.b.manualTexts() != "" || report.CaughtUp != "" || len(report.MissingSnapshots) > 0 {
			r.Fatalf("the standby has %q, and the holder reports %v", r.b.manualTexts(), report)
		}
		r.await(r.a, "the move goes on", func(c *registry.DatasetReplica) bool { return c.CaughtUp == "b" })
		if got := r.b.manualTexts(); got != "one" {
			r.Errorf("the successor has the snapshots %q", got)
		}
	})
}

func TestSnapshotIsDeletedWhileItIsSent(t *testing.T) {
	withRig(t, func(r *rig) {
		r.slowHistory(90 * time.Second)
		r.replicate("zero")
		s := r.a.takeManual("one")
		r.pass(5 * time.Second)
		r.a.deleteSnapshot(s)
		if r.pass(time.Second); r.a.manualTexts() != "" {
			r.Error("the deletion waits for the transfer")
		}
		r.b.keepsSnapshots("")
	})
}

func TestSnapshotThatCannotBeSentIsReported(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("zero")
		r.a.takeManual("one")
		r.a.failAt("Send", r.a.takeManual("two").String())
		r.tell(addStandbyC, func(o *registry.Dataset) { o.Successor = "c" })
		r.c.getsSnapshots("one")
		r.await(r.a, "it is reported, and blocks no move", func(c *registry.DatasetReplica) bool {
			return strings.HasPrefix(c.MissingSnapshots["c"], "lacks 1 of 3 snapshots: ") && c.CaughtUp == "c"
		})
		r.a.Inject(nil)
		r.c.getsSnapshots("one two")
		r.await(r.a, "the report ends", func(c *registry.DatasetReplica) bool { return len(c.MissingSnapshots) == 0 })
	})
}

func TestDroppedMachineKeepsOnlyWhatThePrimaryLacks(t *testing.T) {
	withRig(t, func(r *rig) {
		r.tell(addStandbyC)
		r.replicate("zero")
		r.a.takeManual("one")
		r.b.getsSnapshots("one")
		r.c.getsSnapshots("one")
		r.a.failAt("Send", "-manual")
		r.a.takeManual("two")
		r.replicate("three")
		r.elect(r.b)
		r.replicate("four")
		r.tell(func(o *registry.Dataset) { o.Copies, o.Standbys, o.Dropped = 1, nil, o.Standbys })
		r.a.keepsSnapshots("two")
		r.b.keepsSnapshots("one")
		if exists(r.c.Store.Path("pool", "data")) || r.c.report("data").OnlyHistory {
			r.Errorf("the former standby is not empty: %v", r.c.report("data"))
		}
	})
}

func TestPowerCutLeavesNoPartOfASnapshot(t *testing.T) {
	for step, reached := int32(1), true; reached; step++ {
		withRig(t, func(r *rig) {
			r.replicate("zero")
			r.pass(5 * time.Second)
			var steps atomic.Int32
			r.b.Inject(func(_, path string) error {
				ofHistory := strings.Contains(path, "-manual") || strings.Contains(path, "ledger")
				if ofHistory && steps.Add(1) == step {
					r.b.Kill()
				}
				return nil
			})
			s := r.a.takeManual("one")
			r.pass(5 * time.Second)
			reached = r.b.Killed()
			r.b.Inject(nil)
			if r.b.PowerCut(); exists(r.b.data().historyPath(s)) && r.b.manualTexts() != "one" {
				r.Errorf("step %d leaves a part of the snapshot", step)
			}
			r.b.start()
			if r.b.keepsSnapshots("one"); exists(r.b.data().incomingDir()) {
				r.Errorf("step %d leaves a part of the stream", step)
			}
		})
	}
}

func TestOnlyThePrimaryDeletesSnapshots(t *testing.T) {
	withRig(t, func(r *rig) {
		r.tell(addStandbyC)
		r.replicate("zero")
		names := []string{r.a.takeManual("one").String()}
		r.b.getsSnapshots("one")
		term := r.orders["data"].Term
		for _, row := range []struct {
			name  string
			from  *rigMachine
			term  *registry.Term
			offer offer
		}{
			{"another standby", r.c, term, offer{Offer: history.Offer{Deleted: names}}},
			{"an earlier term", r.a, &registry.Term{Epoch: 1}, offer{Offer: history.Offer{Deleted: names}}},
			{"a primary that takes it for dropped", r.a, term, offer{Offer: history.Offer{Has: names}, Dropped: true}},
		} {
			_, err := row.from.replicator.newPeer("b", "data", row.term, func() string { return r.orders["data"].Addresses["b"] }).offer(r.a.ctx, row.offer)
			if !errors.Is(err, errOtherOrder) || r.b.manualTexts() != "one" {
				r.Errorf("%s: %v; the standby has %q", row.name, err, r.b.manualTexts())
			}
		}
	})
}

func TestKeptWritesAreListedAndDeleted(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.a.cut.Store(true)
		r.a.write("data", "unsent")
		r.elect(r.b)
		r.a.cut.Store(false)
		name := history.KeptName(r.await(r.a, "it keeps its writes", func(c *registry.DatasetReplica) bool { return len(c.Kept) == 1 }).Kept[0])
		if kept := r.a.listed().Kept; kept[name].IsZero() {
			r.Errorf("%s is not among %v", name, kept)
		}
		for _, wrong := range []string{"", "kept-", "kept-..", "kept-1", r.a.listed().ByVolume["data"][0].String()} {
			if _, err := r.a.data().history.deleteKept(r.a.ctx, calls.SnapshotName{Name: wrong}); err == nil {
				r.Errorf("%q was deleted", wrong)
			}
		}
		_, err := r.a.data().history.deleteKept(r.a.ctx, calls.SnapshotName{Name: name})
		must(t, err)
		r.a.PowerCut()
		r.a.start()
		r.await(r.a, "they stay deleted", func(c *registry.DatasetReplica) bool { return c.Complete && len(c.Kept) == 0 })
	})
}
