package replicator

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

func isSetBack(c *registry.DatasetReplica) bool { return c.SetBack != nil }

// revertPrimary leaves a turned off with "old", and its standbys with "new".
func (r *rig) revertPrimary() {
	r.replicate("old")
	image := r.a.Image()
	r.replicate("new")
	r.a.SetBack(image)
}

// refusesToServe starts a primary, which must find out before any unit can start.
func (r *rig) refusesToServe(m *rigMachine) *registry.SetBack {
	r.Helper()
	m.start()
	r.until("it decides", func() bool { return m.serves("data") || isSetBack(m.report("data")) })
	if d := m.replicator.find("data"); m.serves("data") || d.descent.marked != nil {
		r.Fatalf("%s has served %q", m.ID, m.read("data"))
	}
	return m.report("data").SetBack
}

func (m *rigMachine) wantKept(want string) {
	m.rig.Helper()
	m.rig.pass(3 * roundEvery)
	var texts []string
	for _, path := range m.report("data").Kept {
		text, _ := os.ReadFile(path + "/data/file")
		texts = append(texts, string(text))
	}
	if got := strings.Join(texts, " "); got != want {
		m.rig.Errorf("%s keeps %q, want %q", m.ID, got, want)
	}
}

func TestRevertedPrimaryLooksBeforeItServes(t *testing.T) {
	for name, standby := range map[string]func(*rig){
		"answers":  func(*rig) {},
		"is full":  func(r *rig) { r.b.Resize(0); r.pass(2 * time.Second) },
		"is later": func(r *rig) { r.b.cut.Store(true); time.AfterFunc(time.Second, func() { r.b.cut.Store(false) }) },
	} {
		t.Run("its standby "+name, func(t *testing.T) {
			withRig(t, func(r *rig) {
				r.revertPrimary()
				standby(r)
				if back := r.refusesToServe(r.a); back.Standby != "b" || back.ServedMs != 0 {
					r.Errorf("it reports %v", back)
				}
				r.b.cut.Store(true)
				r.a.PowerCut()
				r.refusesToServe(r.a) // it remembers
				r.b.cut.Store(false)
				r.b.Resize(1 << 40)
				if r.elect(r.b); r.b.read("data") != "new" {
					r.Errorf("b serves %q", r.b.read("data"))
				}
				r.replicate("next")
				r.a.wantKept("")
			})
		})
	}
}

// serveOldData lets a reverted primary count past its standby b, which is away.
func (r *rig) serveOldData() {
	r.orders["data"].Standbys, r.orders["data"].Copies = []string{"b", "c"}, 3
	r.replicate("old")
	image := r.a.Image()
	r.c.cut.Store(true)
	r.a.write("data", "new")
	r.until("b has it", func() bool { return r.b.newest("data", "data") == "new" })
	r.a.SetBack(image)
	r.b.cut.Store(true)
	r.c.cut.Store(false)
	r.a.start()
	r.until("a goes on without b", func() bool { return r.a.serves("data") })
	for i := range 10 {
		r.a.write("data", fmt.Sprint("other", i))
		r.pass(roundEvery)
	}
}

func TestStandbyThatReturnsLaterIsNotOverwritten(t *testing.T) {
	for name, decide := range map[string]func(*rig){
		"it takes over": func(r *rig) {
			r.elect(r.b)
			r.replicate("next")
			r.a.wantKept("other9")
		},
		"the holder stays": func(r *rig) {
			r.tell(func(o *registry.Dataset) { o.Term.Count++ })
			r.replicate("next")
			r.b.wantKept("new")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(r *rig) {
				r.serveOldData()
				r.a.PowerCut() // which must not hide for how long it has served
				r.a.start()
				r.pass(2 * lookMax)
				r.b.cut.Store(false)
				back := r.await(r.a, "it finds out", isSetBack).SetBack
				if r.pass(time.Minute); r.b.newest("data", "data") != "new" || r.a.serves("data") || back.ServedMs < 30_000 {
					r.Fatalf("b has %q; a serves: %v, and reports %v", r.b.newest("data", "data"), r.a.serves("data"), back)
				}
				decide(r)
			})
		})
	}
}

// The second revert brings back a branch that the primary had left before the standby's began.
func TestAbandonedBranchDoesNotCountAsServed(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("old")
		beforeBranch := r.a.Image()
		r.b.cut.Store(true)
		r.a.PowerCut()
		r.a.start()
		r.until("a goes on without b", func() bool { return r.a.serves("data") })
		r.a.write("data", "abandoned")
		r.pass(time.Minute)
		onBranch := r.a.Image()

		r.a.SetBack(beforeBranch)
		r.b.cut.Store(false)
		r.a.start()
		r.until("a serves again", func() bool { return r.a.serves("data") })
		r.replicate("new")

		r.a.SetBack(onBranch)
		if back := r.refusesToServe(r.a); back.Standby != "b" || back.ServedMs != 0 {
			r.Errorf("it reports %v", back)
		}
	})
}

func TestDroppedStandbyKeepsOnlyWhatThePrimaryLacks(t *testing.T) {
	withRig(t, func(r *rig) {
		r.serveOldData()
		r.tell(func(o *registry.Dataset) { o.Standbys, o.Dropped, o.Line = nil, o.Standbys, r.a.report("data").Line })
		r.b.wantKept("new")
		r.c.wantKept("")
	})
}

func TestPrimaryRevertedToBeforeItTookOver(t *testing.T) {
	for _, was := range []string{"holder", "standby"} {
		withRig(t, func(r *rig) {
			r.replicate("one")
			image := r.a.Image()
			r.elect(r.b)
			if r.replicate("two"); was == "standby" {
				image = r.a.Image()
			}
			r.replicate("three")
			r.elect(r.a)
			r.b.cut.Store(true)
			r.a.SetBack(image)
			r.refusesToServe(r.a)
		})
	}
}

func TestOrdinaryRebootsNeitherWaitNorKeep(t *testing.T) {
	withRig(t, func(r *rig) {
		for i := range 40 { // more than a line remembers
			r.replicate(fmt.Sprint(i))
			r.a.PowerCut()
			r.a.start()
			if r.pass(lookMax / 5); !r.a.serves("data") {
				r.Fatalf("boot %d: %v", i, r.a.report("data"))
			}
		}
		r.b.wantKept("")
	})
}

// The primary no longer has the standby's snapshot, which is an ancestor all the same.
func TestRevertedStandbyCatchesUpWithoutAFalseAlarm(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.pass(time.Second)
		image := r.b.Image()
		r.replicate("two")
		r.replicate("three")
		r.b.SetBack(image)
		r.b.start()
		r.until("b catches up", func() bool { return r.b.newest("data", "data") == "three" })
		r.b.wantKept("")
	})
}

func TestFormerStandbyIsNoNewerThanAPrimaryWithoutSnapshots(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.b.deaf = true
		r.tell(func(o *registry.Dataset) { o.Copies, o.Standbys, o.Dropped = 1, nil, o.Standbys })
		r.pass(time.Minute)
		r.tell(func(o *registry.Dataset) { o.Copies, o.Standbys, o.Dropped = 2, o.Dropped, nil })
		r.replicate("two")
		r.b.wantKept("")
	})
}

// A stream of the primary's previous process ends between its question and its next stream.
func TestStreamNeedsAFreshComparison(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		d := r.a.replicator.find("data")
		d.endStreams()
		known := d.newest()
		p := r.a.replicator.newPeer("b", "data", d.order.Term, func() string {
			return d.order.Addresses["b"]
		})
		defer p.close()
		send := func(text string) error {
			r.a.write("data", text)
			d.mu.Lock()
			id, err := d.snapshot()
			d.mu.Unlock()
			must(r.T, err)
			return p.send(r.Context(), transfer{id: id, known: known, at: time.Now()}, func(ctx context.Context, w io.Writer) error {
				return d.host.Send(ctx, d.path(id), d.path(known), w)
			})
		}
		must(r.T, send("two"))
		if err := send("three"); !strings.Contains(fmt.Sprint(err), "has changed") {
			r.Errorf("the second stream: %v", err)
		}
		r.b.wantKept("")
	})
}

func TestPrimaryWithAFullPoolServes(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.a.Resize(0)
		r.a.PowerCut()
		r.a.start()
		r.until("it serves", func() bool { return r.a.serves("data") })
	})
}
