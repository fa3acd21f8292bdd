package keeper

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
			o.Grant = &registry.StandbyGrant{Holder: "a", Term: o.Term, Number: 3, Grantors: []string{"b", "c"}, Open: true}
		})
		r.await(r.a, "it follows the grant", func(c *registry.DatasetCopy) bool { return c.GrantNumber == 3 })
		test(r)
	})
}

func (r *rig) mayRun() bool { return r.a.Leases.Holds(rigUnit) }

// asOlderLeader changes an order as a leader of 0.3 does whenever it looks at it.
func asOlderLeader(o *registry.Dataset) { delete(o.Addresses, o.Holder) }

// closeTerm begins an election that the holder doesn't hear of.
func (r *rig) closeTerm(byOlderLeader bool) {
	r.a.deaf = true
	r.tell(func(o *registry.Dataset) {
		if o.Term, o.Phase = (&registry.Term{Epoch: 1, Count: 2}), registry.DatasetPhase_DATASET_ELECTING; !byOlderLeader {
			o.Grant.Term = o.Term
		} else {
			asOlderLeader(o)
		}
	})
}

func TestHolderNeedsAllItsGrantors(t *testing.T) {
	withGrant(t, func(r *rig) {
		for range 300 {
			if r.pass(100 * time.Millisecond); !r.mayRun() {
				t.Fatal("it has no lease while both answer")
			}
		}
		r.c.cut.Store(true)
		if r.pass(registry.PromiseLasts); r.mayRun() || r.c.report("data").HearsHolder {
			t.Fatalf("it may run without c, or c hears it: %v", r.c.report("data"))
		}
		r.tell(func(o *registry.Dataset) { o.Grant.Grantors = []string{"b"} })
		r.until("b's promise is enough", r.mayRun)
	})
}

// askForReports does what clusterd does after a restore, before it has read its orders.
func (m *rigMachine) askForReports() {
	defer m.enter()()
	m.keeper.take(m.ctx, replica.Orders{Machine: m.ID, Unread: true})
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
		k := r.a.keeper
		k.take(r.a.ctx, replica.Orders{Machine: r.a.ID, Cluster: "c1", Epoch: 2})
		k.take(r.a.ctx, replica.Orders{Machine: r.a.ID, Cluster: "c1", Unread: true})
		if k.cluster != "c1.2" {
			r.Errorf("backups are labelled %q, want c1.2", k.cluster)
		}
	})
}

func TestStandbyIsFreeOnlyAfterTheHoldersDeadline(t *testing.T) {
	for name, tt := range map[string]struct {
		olderLeader bool
		then        func(*rig)
	}{
		"it closes the term":                {false, func(*rig) {}},
		"it restarts":                       {false, func(r *rig) { r.b.start() }},
		"it loses its power":                {false, func(r *rig) { r.b.PowerCut(); r.b.start() }},
		"an older leader knows no promises": {true, func(*rig) {}},
	} {
		t.Run(name, func(t *testing.T) {
			withGrant(t, func(r *rig) {
				r.c.deaf = true // it goes on promising
				r.closeTerm(tt.olderLeader)
				tt.then(r)
				r.await(r.b, "b may be promoted", func(c *registry.DatasetCopy) bool { return tt.olderLeader || !c.Promised })
				r.wantHolderFrozen()
			})
		})
	}
}

func TestClosedTermIsNotRenewedUnderAnOldOrder(t *testing.T) {
	withGrant(t, func(r *rig) {
		before := r.orders["data"].Term
		r.closeTerm(false)
		r.pass(time.Second)
		r.b.Crash()
		r.tell(func(o *registry.Dataset) { o.Term, o.Phase = before, registry.DatasetPhase_DATASET_SERVING }) // a restored registry
		r.b.start()
		if r.pass(20 * time.Second); r.mayRun() {
			t.Error("the holder has a lease")
		}
	})
}

func TestStandbyDoesNotVouchForAHolderThatDoesNoWork(t *testing.T) {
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
				r.await(r.b, "b hears the holder", (*registry.DatasetCopy).GetHearsHolder)
				happens(r)
				r.await(r.b, "b no longer does", func(c *registry.DatasetCopy) bool { return !c.HearsHolder })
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
			Volumes: []string{"logs"}, Copies: 2, MaxLossMs: 60_000, Term: term, Holder: "a", Standbys: []string{"c"},
			Grant: &registry.StandbyGrant{Holder: "a", Term: term, Grantors: []string{"c"}}, Addresses: r.orders["data"].Addresses,
		}
		r.tell(func(o *registry.Dataset) { o.Standbys, o.Grant.Grantors = []string{"b"}, []string{"b"} })
		r.await(r.b, "b hears the holder", (*registry.DatasetCopy).GetHearsHolder)
		r.c.cut.Store(true)
		r.await(r.b, "b no longer does", func(c *registry.DatasetCopy) bool { return !c.HearsHolder })
	})
}

func TestFormerHolderKeepsItsPromiseAcrossARestart(t *testing.T) {
	withGrant(t, func(r *rig) {
		r.elect(r.b) // a keeps its writable copy, because a container still has it
		r.tell(func(o *registry.Dataset) {
			o.Grant = &registry.StandbyGrant{Holder: "b", Term: o.Term, Number: 4, Grantors: []string{"a", "c"}, Open: true}
		})
		r.until("b has a lease", func() bool { return r.b.Leases.Holds(rigUnit) })
		r.a.Crash()
		r.b.deaf = true
		r.tell(func(o *registry.Dataset) { o.Term.Count++; o.Phase = registry.DatasetPhase_DATASET_ELECTING })
		r.a.start()
		r.await(r.a, "a has closed the term", func(c *registry.DatasetCopy) bool { return !c.Promised })
		if r.b.Leases.Holds(rigUnit) {
			t.Error("b still has a lease")
		}
	})
}

// That leader leaves the grant as it is, and would promote c without asking b.
func TestNoLeaseFromStandbysUnderAnOlderLeader(t *testing.T) {
	for name, happens := range map[string]func(*rig){
		"only the holder learns of it":  func(r *rig) { r.b.deaf = true },
		"only the grantor learns of it": func(r *rig) { r.a.deaf = true },
		"it replaces the grantor": func(r *rig) {
			r.b.deaf, r.orders["data"].Standbys, r.orders["data"].Dropped = true, []string{"c"}, []string{"b"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withGrant(t, func(r *rig) {
				r.tell(func(o *registry.Dataset) { o.Grant.Grantors = []string{"b"} })
				happens(r)
				r.tell(asOlderLeader)
				if r.pass(registry.PromiseLasts); r.mayRun() {
					t.Error("the holder has a lease")
				}
			})
		})
	}
}

// A leader that follows the older one may count on the short deadline before the holder learns of it.
func TestHolderKeepsItsGrantorsUnderAnOlderLeader(t *testing.T) {
	withGrant(t, func(r *rig) {
		r.tell(asOlderLeader)
		r.pass(time.Minute)
		if r.a.Leases.Read().Of(rigUnit) == 0 {
			t.Error("it has fallen back to the registry's long deadline")
		}
		r.tell(func(o *registry.Dataset) { o.Addresses["a"] = "192.0.2.1" })
		r.until("it has a lease under a current leader", r.mayRun)
	})
}

// That leader takes a report of its term for the end of the holder's lease.
func TestOlderLeaderGetsNoReportWhileAPromiseBinds(t *testing.T) {
	for name, change := range map[string]func(*registry.Dataset){
		"it inherits the election":         func(o *registry.Dataset) { o.Grant.Term = o.Term },
		"its restored record has no grant": func(o *registry.Dataset) { o.Grant, o.Phase = nil, registry.DatasetPhase_DATASET_RECOVERING },
	} {
		t.Run(name, func(t *testing.T) {
			withGrant(t, func(r *rig) {
				r.closeTerm(true)
				r.tell(change)
				r.await(r.b, "b reports the term", func(*registry.DatasetCopy) bool { return true })
				r.wantHolderFrozen()
			})
		})
	}
}

func TestStandbyThatAnOlderLeaderPromotesKeepsItsPromise(t *testing.T) {
	for name, then := range map[string]func(*rig){
		"it runs on":  func(*rig) {},
		"it restarts": func(r *rig) { r.b.start() },
	} {
		t.Run(name, func(t *testing.T) {
			withGrant(t, func(r *rig) {
				r.closeTerm(false)
				origin := r.await(r.b, "b reports to a current leader", (*registry.DatasetCopy).GetPromised).Newest
				r.tell(func(o *registry.Dataset) {
					o.Term, o.Phase = &registry.Term{Epoch: 1, Count: 3}, registry.DatasetPhase_DATASET_SERVING
					o.Holder, o.Standbys, o.Origin = "b", []string{"a", "c"}, origin
				}, asOlderLeader)
				then(r)
				r.until("b serves", func() bool { return r.b.serves("data") })
				r.wantHolderFrozen()
				r.b.inUse = true
				r.b.start()
				if r.pass(time.Second); !r.b.serves("data") {
					t.Error("b waits again after a restart")
				}
			})
		})
	}
}

func (r *rig) wantHolderFrozen() {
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
