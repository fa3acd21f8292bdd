package replicator

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/registry"
)

// withGrant is a rig in which a's unit runs on the promises of b and c, and has no other lease.
func withGrant(t *testing.T, test func(*rig)) {
	withRig(t, func(r *rig) {
		r.orders["data"].Standbys, r.a.inUse = []string{"b", "c"}, true
		r.replicate("first")
		r.a.runContainer("data")
		r.tell(func(o *registry.Dataset) {
			o.Grant = &registry.StandbyGrant{Primary: "a", Term: o.Term, Number: 3, Grantors: []string{"b", "c"}, Open: true}
		})
		r.await(r.a, "it follows the grant", func(c *registry.DatasetReplica) bool { return c.GrantNumber == 3 })
		test(r)
	})
}

func (r *rig) mayRun() bool { return r.a.Leases.Holds(rigUnit) }

// closeTerm begins an election that the primary doesn't hear of.
func (r *rig) closeTerm() {
	r.a.deaf = true
	r.tell(func(o *registry.Dataset) {
		o.Term = &registry.Term{Epoch: 1, Count: 2}
		o.Phase = registry.DatasetPhase_DATASET_ELECTING
		o.Grant.Term = o.Term
	})
}

func TestPrimaryNeedsAllItsGrantors(t *testing.T) {
	withGrant(t, func(r *rig) {
		for range 300 {
			if r.pass(100 * time.Millisecond); !r.mayRun() {
				t.Fatal("it has no lease while both answer")
			}
		}
		r.c.cut.Store(true)
		if r.pass(registry.PromiseLasts); r.mayRun() || r.c.report("data").HearsPrimary {
			t.Fatalf("it may run without c, or c hears it: %v", r.c.report("data"))
		}
		r.tell(func(o *registry.Dataset) { o.Grant.Grantors = []string{"b"} })
		r.until("b's promise is enough", r.mayRun)
	})
}

// askForReports does what clusterd does after a restore, before it has read its orders.
func (m *rigMachine) askForReports() {
	defer m.enter()()
	m.replicator.take(m.ctx, replica.Orders{Machine: m.ID, Unread: true})
}

func TestUnreadOrdersEndNoGrant(t *testing.T) {
	for name, happens := range map[string]func(*rig){
		"on the holder": func(r *rig) { r.a.askForReports() },
		"on a standby":  func(r *rig) { r.b.askForReports() },
		"on a holder whose service has restarted": func(r *rig) {
			r.a.Crash()
			r.a.launch()
			r.a.askForReports()
			r.pass(100 * time.Millisecond)
			if !r.mayRun() || !r.a.report("data").HasData() {
				r.Errorf("lease: %v, report: %v", r.mayRun(), r.a.report("data"))
			}
			r.a.tell()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withGrant(t, func(r *rig) {
				happens(r)
				for range 300 {
					r.pass(100 * time.Millisecond)
					if !r.mayRun() {
						r.Fatal("the unit has lost its lease")
					}
				}
			})
		})
	}
}

// A clusterd that ignores the registry has epoch 0.
func TestUnreadOrdersKeepTheLabelOfBackups(t *testing.T) {
	withGrant(t, func(r *rig) {
		defer r.a.enter()()
		k := r.a.replicator
		k.take(r.a.ctx, replica.Orders{Machine: r.a.ID, Cluster: "c1", Epoch: 2})
		k.take(r.a.ctx, replica.Orders{Machine: r.a.ID, Cluster: "c1", Unread: true})
		if k.cluster != "c1.2" {
			r.Errorf("backups are labelled %q, want c1.2", k.cluster)
		}
	})
}

func TestStandbyIsFreeOnlyAfterThePrimarysDeadline(t *testing.T) {
	for name, then := range map[string]func(*rig){
		"it closes the term": func(*rig) {},
		"it restarts":        func(r *rig) { r.b.start() },
		"it loses its power": func(r *rig) {
			r.b.PowerCut()
			r.b.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withGrant(t, func(r *rig) {
				r.c.deaf = true // it goes on promising
				r.closeTerm()
				then(r)
				r.await(r.b, "b may be promoted", func(c *registry.DatasetReplica) bool { return !c.Promised })
				r.wantPrimaryFrozen()
			})
		})
	}
}

func TestClosedTermIsNotRenewedUnderAnOldOrder(t *testing.T) {
	withGrant(t, func(r *rig) {
		before := r.orders["data"].Term
		r.closeTerm()
		r.pass(time.Second)
		r.b.Crash()
		r.tell(func(o *registry.Dataset) { o.Term, o.Phase = before, registry.DatasetPhase_DATASET_SERVING }) // a restored registry
		r.b.start()
		if r.pass(20 * time.Second); r.mayRun() {
			t.Error("the holder has a lease")
		}
	})
}

func TestStandbyDoesNotVouchForAPrimaryThatDoesNoWork(t *testing.T) {
	for name, happens := range map[string]func(*rig){
		"its units have ended": func(r *rig) { r.a.runContainer() },
		"its disk hangs": func(r *rig) {
			r.a.Inject(func(operation, _ string) error {
				if operation == "SyncFS" {
					select {
					case <-time.After(time.Minute):
					case <-r.a.ctx.Done():
					}
				}
				return nil
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withGrant(t, func(r *rig) {
				r.await(r.b, "b hears the holder", (*registry.DatasetReplica).GetHearsPrimary)
				happens(r)
				r.await(r.b, "b no longer does", func(c *registry.DatasetReplica) bool { return !c.HearsPrimary })
				if !r.mayRun() {
					t.Error("its units can't start again")
				}
			})
		})
	}
}

// The unit has a second dataset, whose standby is lost.
func TestStandbyDoesNotVouchForAFrozenUnit(t *testing.T) {
	withGrant(t, func(r *rig) {
		term := r.orders["data"].Term
		r.orders["logs"] = &registry.Dataset{
			Volumes: []string{"logs"}, Copies: 2, MaxLossMs: 60_000, Term: term, Primary: "a", Standbys: []string{"c"},
			Grant: &registry.StandbyGrant{Primary: "a", Term: term, Grantors: []string{"c"}}, Addresses: r.orders["data"].Addresses,
		}
		r.tell(func(o *registry.Dataset) { o.Standbys, o.Grant.Grantors = []string{"b"}, []string{"b"} })
		r.await(r.b, "b hears the holder", (*registry.DatasetReplica).GetHearsPrimary)
		r.c.cut.Store(true)
		r.await(r.b, "b no longer does", func(c *registry.DatasetReplica) bool { return !c.HearsPrimary })
	})
}

func TestFormerPrimaryKeepsItsPromiseAcrossARestart(t *testing.T) {
	withGrant(t, func(r *rig) {
		r.elect(r.b) // a keeps its writable copy, because a container still has it
		r.tell(func(o *registry.Dataset) {
			o.Grant = &registry.StandbyGrant{Primary: "b", Term: o.Term, Number: 4, Grantors: []string{"a", "c"}, Open: true}
		})
		r.until("b has a lease", func() bool { return r.b.Leases.Holds(rigUnit) })
		r.a.Crash()
		r.b.deaf = true
		r.tell(func(o *registry.Dataset) { o.Term.Count++; o.Phase = registry.DatasetPhase_DATASET_ELECTING })
		r.a.start()
		r.await(r.a, "a has closed the term", func(c *registry.DatasetReplica) bool { return !c.Promised })
		if r.b.Leases.Holds(rigUnit) {
			t.Error("b still has a lease")
		}
	})
}

// A stored order may lack the primary's address until the leader's first pass.
func TestPromisesBindWithoutThePrimarysAddress(t *testing.T) {
	withGrant(t, func(r *rig) {
		r.tell(func(o *registry.Dataset) { delete(o.Addresses, o.Primary) })
		r.pass(time.Minute)
		if !r.mayRun() {
			t.Error("the holder has no lease")
		}
		r.closeTerm()
		r.await(r.b, "b reports its promise", (*registry.DatasetReplica).GetPromised)
		r.await(r.b, "b may be promoted", func(c *registry.DatasetReplica) bool { return !c.Promised })
		r.wantPrimaryFrozen()
	})
}

func (r *rig) wantPrimaryFrozen() {
	r.Helper()
	now, _ := r.a.Leases.Clock()
	if since := time.Duration(now - r.a.Leases.Read().Of(rigUnit)); since < registry.FreezeMargin {
		r.Errorf("b is free %v after the holder's deadline", since)
	}
}

func TestPromiseCountsFromBeforeTheHeartbeat(t *testing.T) {
	withGrant(t, func(r *rig) {
		r.pass(time.Until(time.Now().Truncate(heartbeatEvery).Add(heartbeatEvery)) - time.Millisecond)
		before, _ := r.a.Leases.Clock()
		r.b.Freeze(heartbeatEvery / 2)
		r.pass(heartbeatEvery * 9 / 10)
		if lasts := time.Duration(r.a.Leases.Read().Of(rigUnit) - before); lasts.Round(100*time.Millisecond) != registry.PromiseLasts {
			t.Errorf("the lease lasts %v", lasts)
		}
	})
}
