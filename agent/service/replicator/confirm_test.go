package replicator

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/volume/replica/confirm"
	"github.com/clusterd/clusterd/registry"
)

const stretch = 5

// withConfirms is a rig whose registry lists b as confirming.
func withConfirms(t *testing.T, test func(*rig)) {
	withRig(t, func(r *rig) {
		r.replicate("first")
		r.tell(func(o *registry.Dataset) {
			o.ConfirmsFor, o.Stretch, o.StretchBoot = []string{"web.service"}, stretch, r.a.replicator.host.BootID
			o.Confirming = &registry.Confirming{Standbys: []string{"b"}}
		})
		r.record()
		test(r)
	})
}

// record is the leader that takes the primary's list.
func (r *rig) record() {
	r.tell(func(o *registry.Dataset) { o.Confirming = r.a.report("data").Confirming })
}

// ask is the ingress on c. The result arrives within half a minute.
func (r *rig) ask(stretch uint64) <-chan error {
	result, client := make(chan error, 1), r.c.replicator.host.Peers.Connect(r.c.replicator.pki, "a", nil)
	go func() {
		ctx, cancel := context.WithTimeout(r.Context(), 30*time.Second)
		defer cancel()
		_, err := confirm.Ask(ctx, client, confirm.Call{Dataset: "data", Stretch: stretch})
		result <- err
	}()
	return result
}

// keepLease is the registry acknowledging a for a long time.
func (r *rig) keepLease() { must(r.T, r.a.Leases.Disk.Replace("fence/until", "9999999 7 9999999\n")) }

func TestConfirmedWriteSurvivesThePowerCutOfBoth(t *testing.T) {
	withConfirms(t, func(r *rig) {
		for _, text := range []string{"one", "two", "three"} { // rounds follow each other faster than the pool is flushed
			must(t, r.a.Write(r.a.file("data"), text, false))
			began := time.Now()
			must(t, <-r.ask(stretch))
			if took := time.Since(began); took > 100*time.Millisecond {
				t.Errorf("the answer has waited for %v", took)
			}
		}
		r.a.PowerCut()
		r.b.PowerCut()
		r.b.start()
		r.elect(r.b)
		if got := r.b.read("data"); got != "three" {
			t.Errorf("b has %q", got)
		}
	})
}

func TestRequestsShareTheNextRound(t *testing.T) {
	withConfirms(t, func(r *rig) {
		var rounds atomic.Int64
		r.b.Inject(func(operation, _ string) error {
			if operation == "Received" {
				rounds.Add(1)
				<-time.After(500 * time.Millisecond)
			}
			return nil
		})
		r.a.write("data", "early")
		early := r.ask(stretch)
		r.pass(100 * time.Millisecond)
		r.a.write("data", "late")
		var late []<-chan error
		for range 20 {
			late = append(late, r.ask(stretch))
		}
		must(t, <-early)
		for _, result := range late {
			must(t, <-result)
			if got := r.b.newest("data", "data"); got != "late" {
				t.Fatalf("confirmed while b has %q", got)
			}
		}
		if rounds.Load() != 2 {
			t.Errorf("%d rounds", rounds.Load())
		}
	})
}

func TestAnswersGoOnWithoutAStandbyOnlyOnceTheRegistryKnows(t *testing.T) {
	withConfirms(t, func(r *rig) {
		r.keepLease()
		r.b.cut.Store(true)
		must(t, r.a.Write(r.a.file("data"), "alone", false))
		result := r.ask(stretch)
		r.pass(20 * time.Second)
		if report := r.a.report("data"); len(result)+len(report.Confirming.Standbys)+len(report.InSync) > 0 {
			t.Fatalf("answered: %t; the report is %v", len(result) > 0, report)
		}
		r.record()
		must(t, <-result)
		r.a.PowerCut()
		if got := r.a.read("data"); got != "alone" {
			t.Errorf("the only copy has %q after a power cut", got)
		}
	})
}

func TestStandbyIsListedAgainOnlyWithAllWrites(t *testing.T) {
	withConfirms(t, func(r *rig) {
		r.keepLease()
		r.b.cut.Store(true)
		result := r.ask(stretch)
		r.await(r.a, "b is excused", func(c *registry.DatasetReplica) bool { return len(c.Confirming.Standbys) == 0 })
		r.record()
		must(t, <-result)
		r.a.write("data", "alone")
		must(t, <-r.ask(stretch))
		r.b.cut.Store(false)
		r.await(r.a, "b is proposed", func(c *registry.DatasetReplica) bool { return len(c.Confirming.Standbys) == 1 })
		if got := r.b.newest("data", "data"); got != "alone" {
			t.Errorf("b is proposed with %q", got)
		}
		r.a.write("data", "together") // the registry may take the proposal at any time
		if must(t, <-r.ask(stretch)); r.b.newest("data", "data") != "together" {
			t.Error("confirmed without b")
		}
	})
}

func TestPrimaryThatMayHaveBeenReplacedConfirmsNothing(t *testing.T) {
	alone := func(r *rig) { r.tell(func(o *registry.Dataset) { o.Standbys = nil }) }
	for name, tt := range map[string]struct {
		happens func(*rig)
		final   bool
	}{
		"its idle standby has closed the term": {func(r *rig) { r.a.deaf = true; r.elect(r.b) }, false},
		"it has no standby and no lease":       {alone, false},
		"it has rebooted":                      {func(r *rig) { r.a.PowerCut(); r.a.start(); r.pass(10 * time.Second) }, false},
		"the stretch has ended":                {func(r *rig) { r.tell(func(o *registry.Dataset) { o.Stretch++ }) }, true},
		"its disk fails": {func(r *rig) {
			alone(r)
			r.keepLease()
			r.a.Inject(func(string, string) error { return syscall.EIO })
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			withConfirms(t, func(r *rig) {
				tt.happens(r)
				if err := <-r.ask(stretch); err == nil || errors.Is(err, confirm.ErrLost) != tt.final {
					t.Errorf("the answer is %v", err)
				}
			})
		})
	}
}

// The standby has all confirmed writes, and must stay fit for the promotion that follows.
func TestPrimaryWithAFailingDiskKeepsItsStandbyListed(t *testing.T) {
	for name, fail := range map[string]func(*rig){
		"it turns read-only": func(r *rig) { r.a.Break() },
		"it hangs first": func(r *rig) {
			givesUp := time.Now().Add(20 * time.Second)
			r.a.Inject(func(operation, _ string) error {
				if operation != "SyncFS" && operation != "Send" {
					return nil
				}
				<-time.After(time.Until(givesUp))
				return syscall.EIO
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withConfirms(t, func(r *rig) {
				r.keepLease()
				must(t, r.a.Write(r.a.file("data"), "buffered", false))
				fail(r)
				if err := <-r.ask(stretch); err == nil {
					t.Error("the write is confirmed")
				}
				r.pass(roundEvery)
				r.wantProposed("b")
			})
		})
	}
}

func (r *rig) wantProposed(standbys ...string) {
	r.Helper()
	if got := r.a.report("data").Confirming.Standbys; !slices.Equal(got, standbys) {
		r.Fatalf("the holder proposes %v, want %v", got, standbys)
	}
}

func TestAnswersGoOnWithTheCopiesThatAreLeft(t *testing.T) {
	const soon = 9 * time.Second
	const late = 28 * time.Second
	for name, tt := range map[string]struct {
		happens func(*rig)
		left    []string
		after   time.Duration
	}{
		"a standby is cut off":  {func(r *rig) { r.b.cut.Store(true) }, []string{"c"}, soon},
		"its pool is full":      {func(r *rig) { r.b.Resize(0) }, []string{"c"}, soon},
		"its pool is read-only": {func(r *rig) { r.b.Break() }, []string{"c"}, soon},
		"both fail": {func(r *rig) {
			r.c.Break()
			r.b.cut.Store(true)
		}, nil, soon},
		"the holder's pool is full": {func(r *rig) { r.a.Resize(0) }, nil, late},
		"a standby is slow": {func(r *rig) {
			r.b.Inject(func(operation, _ string) error {
				if operation == "Received" {
					<-time.After(29 * time.Second)
				}
				return nil
			})
		}, []string{"c"}, late},
	} {
		t.Run(name, func(t *testing.T) {
			withConfirms(t, func(r *rig) {
				r.keepLease()
				r.tell(func(o *registry.Dataset) { o.Copies, o.Standbys = 3, []string{"b", "c"} })
				r.replicate("on all")
				r.record()
				r.a.write("data", "order")
				tt.happens(r)
				result := r.ask(stretch)
				if r.pass(tt.after); len(result) > 0 {
					t.Fatalf("answered before the registry knows: %v", <-result)
				}
				r.wantProposed(tt.left...)
				r.record()
				must(t, <-result)
				if got := r.c.newest("data", "data"); len(tt.left) > 0 && got != "order" {
					t.Errorf("c has %q", got)
				}
			})
		})
	}
}
