package replicator

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
)

func TestRoundWaitsForTheStandbysDiskOnlyOnceAfterItsStream(t *testing.T) {
	withConfirms(t, func(r *rig) {
		var mu sync.Mutex
		var waits []string
		r.b.Inject(func(operation, _ string) error {
			mu.Lock()
			defer mu.Unlock()
			if slices.Contains([]string{"Received", "WriteSync", "SyncDir", "SyncFS"}, operation) {
				waits = append(waits, operation)
			}
			return nil
		})
		for _, text := range []string{"one", "two"} {
			r.a.write("data", text)
			must(t, <-r.ask(stretch))
		}
		mu.Lock()
		defer mu.Unlock()
		if got := fmt.Sprint(waits); got != "[Received SyncDir Received SyncDir]" {
			t.Errorf("two rounds waited for %s", got)
		}
	})
}

// killAt ends the replicator before its next such operation in a directory of that name.
func (m *rigMachine) killAt(operation, dir string) (killed func() bool) {
	done := make(chan struct{}, 1)
	m.Inject(func(now, path string) error {
		if now == operation && slices.Contains([]string{path, filepath.Dir(path)}, m.Store.Path("pool", "data", dir)) {
			m.Inject(nil)
			m.Kill()
			done <- struct{}{}
		}
		return nil
	})
	return func() bool { return len(done) > 0 }
}

func TestSnapshotWithoutItsDataIsNotTrusted(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		killed := r.b.killAt("Received", "snapshots")
		r.a.write("data", "two")
		r.until("the stream has ended", killed)
		r.b.PowerCut()
		r.b.start()
		r.until("the standby has the data", func() bool { return r.b.newest("data", "data") == "two" })
	})
}

func TestKilledRoundIsConfirmedOnlyAfterItsFlush(t *testing.T) {
	withConfirms(t, func(r *rig) {
		killed := r.b.killAt("SyncDir", "arrival")
		r.a.write("data", "two")
		result := r.ask(stretch)
		r.until("the snapshot has arrived", killed)
		r.b.failAt("SyncDir", "arrival")
		r.b.start()
		if r.pass(time.Second); len(result) > 0 {
			t.Fatalf("answered with %v", <-result)
		}
		r.b.Inject(nil)
		must(t, <-result)
	})
}

func TestSnapshotThatCannotBeMarkedIsNotListed(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.b.failAt("SyncDir", "arrival")
		r.a.write("data", "two")
		r.pass(3 * roundEvery)
		if problems := r.a.report("data").StandbyProblems; problems["b"] == "" {
			t.Error("the holder relies on the snapshot")
		}
	})
}

func TestSnapshotThatTheStateNamesIsIncomplete(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.replicate("two")
		r.pass(time.Second)
		r.a.PowerCut()
		d := r.b.data()
		<-r.b.Stop()
		old := proto.CloneOf(d.state)
		old.Newest = d.newest().String()
		must(t, os.WriteFile(filepath.Join(d.dir, stateFile), registry.Encode(old), 0o600))
		must(t, os.RemoveAll(arrivalDir(d.dir)))
		r.b.start()
		r.until("the standby has the snapshot before", func() bool { return r.b.newest("data", "data") == "one" })
		r.a.start()
		r.replicate("three")
		r.b.PowerCut()
		r.b.start()
		r.elect(r.b)
		if got := r.b.read("data"); got != "three" {
			t.Errorf("b has %q", got)
		}
	})
}

func TestAgeOfTheLastRoundSurvivesAPowerCut(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.pass(time.Minute)
		r.replicate("two")
		r.pass(time.Second)
		r.a.PowerCut()
		r.b.PowerCut()
		r.b.start()
		if c := r.reportInElection(r.b, 0); c.BehindMs < 1000 || c.BehindMs > 10_000 {
			t.Errorf("it is %d ms behind", c.BehindMs)
		}
	})
}

func TestSnapshotThatCannotBeMarkedLeavesTheAge(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.b.failAt("SyncDir", "arrival")
		r.a.write("data", "two")
		r.pass(time.Minute)
		r.a.PowerCut()
		<-r.b.Stop()
		r.b.Inject(nil)
		r.b.start()
		c := r.reportInElection(r.b, 0)
		if got := r.b.newest("data", "data"); got != "one" || c.BehindMs < time.Minute.Milliseconds() {
			t.Errorf("it has %q, and is %d ms behind", got, c.BehindMs)
		}
	})
}

// A pool that btrfs has made read-only refuses each flush.
func TestPrimaryReportsItsCopyWithoutAFlush(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.a.PowerCut()
		r.elect(r.b)
		<-r.b.Stop()
		r.b.failAt("SyncDir", "arrival")
		r.b.start()
		r.await(r.b, "it reports its copy", func(c *registry.DatasetReplica) bool { return c.Live != nil })
	})
}

func TestMarkCountsOnlyIfTheStateRefersToIt(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.replicate("two")
		r.pass(time.Second)
		r.a.PowerCut()
		d := r.b.data()
		<-r.b.Stop()
		must(t, d.nameArrival(1, d.newest().String()))
		old := proto.CloneOf(d.state)
		old.Newest = ""
		must(t, os.WriteFile(filepath.Join(d.dir, stateFile), registry.Encode(old), 0o600))
		r.b.start()
		r.elect(r.b)
		if got := r.b.read("data"); got != "two" {
			t.Errorf("b has %q", got)
		}
	})
}
