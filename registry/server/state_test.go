package server

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/server/machines"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

func TestUnitStates(t *testing.T) {
	r := newRig(t)
	r.mustSubmit(web, "", "waits.service")
	r.mustSubmit(web, api.TargetLaunched, "runs.service", "starts.service", "moves.service", "old.service", "held.service", "nowhere.service")
	r.machine(machineB, "beta", "127.0.0.1:1")
	r.alive(machineB)
	r.machine(machineC, "gamma", "127.0.0.1:1") // not alive
	r.assign(machineA, "runs.service", registry.Target_LAUNCHED)
	r.observe(machineA, "runs.service", "active", "running")
	r.assign(machineB, "starts.service", registry.Target_LAUNCHED)
	// Being moved from A to B.
	r.assign(machineA, "moves.service", registry.Target_GONE)
	r.observe(machineA, "moves.service", "deactivating", "stop-sigterm")
	r.assign(machineB, "moves.service", registry.Target_LAUNCHED)
	// Seen in an earlier life of B only.
	r.assign(machineB, "old.service", registry.Target_LAUNCHED)
	r.put(registry.ObservedKey(machineB, "old.service"), &registry.Observed{Active: "active", Incarnation: "earlier"})
	// On a machine that is silent, not dead yet.
	r.assign(machineC, "held.service", registry.Target_LAUNCHED)
	r.observe(machineC, "held.service", "active", "running")
	r.put(registry.PendingKey("nowhere.service"), &registry.Pending{Text: "no machine fits", Refusals: []*registry.Refusal{{Rule: "metadata", Machines: []string{string(machineA)}}}})
	r.observe(machineA, "stray.service", "active", "running")
	r.put(registry.ObservedKey(machineA, "left.service"), &registry.Observed{Gone: true, Incarnation: "boot-" + string(machineA)})

	want := `held.service launched [gamma silent: assigned launched unknown]
moves.service launched [alpha alive: assigned gone loaded/deactivating/stop-sigterm] [beta alive: assigned launched]
nowhere.service launched pending(no machine fits)
old.service launched [beta alive: assigned launched]
runs.service launched [alpha alive: assigned launched loaded/active/running]
starts.service launched [beta alive: assigned launched]
stray.service unknown [alpha alive: unclaimed loaded/active/running]
waits.service inactive
`
	if got := r.list(); got != want {
		t.Fatalf("got\n%swant\n%s", got, want)
	}
	// Moved away from C: what was there is not reliable (single).
	r.observe(machineC, "waits.service", "active", "running")
	// Destroyed; only a machine that is gone may still have a copy.
	r.put(registry.UnitKey("destroyed.service"), &registry.Unit{Target: registry.Target_GONE, Generation: 2})
	r.observe(machineC, "destroyed.service", "active", "running")
	if got := r.list(); got != want {
		t.Fatalf("with the silent machine's hearsay: got\n%swant\n%s", got, want)
	}
	// One at a time gives the same as all at once.
	units, err := r.client.Units(r.ctx)
	must(t, err)
	for _, u := range units.Units {
		one, err := r.client.Unit(r.ctx, u.Name)
		if err != nil || show(one) != show(u) {
			t.Errorf("alone: %s (%v), in the list: %s", show(one), err, show(u))
		}
		if u.Known && u.Description != "Web" {
			t.Errorf("%s is described as %q", u.Name, u.Description)
		}
	}
	// The silent machine dies: what it last said no longer counts.
	r.clock.move(time.Minute)
	if got := r.list("held*"); got != "held.service launched [gamma dead: assigned launched unknown]\n" {
		t.Errorf("after its machine's death: %s", got)
	}
	r.assign(machineC, "held.service", registry.Target_GONE)
	if got := r.list("held*"); got != "held.service launched\n" {
		t.Errorf("moved off the dead machine: %s", got)
	}
	if _, err := r.client.Unit(r.ctx, "nobody.service"); api.ExitCode(err) != api.ExitUnknown {
		t.Errorf("an unknown unit: %v", err)
	}
}

func TestBrokenRecordsAreNamed(t *testing.T) {
	r := newRig(t)
	r.mustSubmit(web, api.TargetLaunched, "web.service", "lost.service")
	r.write(registry.Op{Key: registry.UnitKey("garbage.service"), Value: []byte("\xff\xff")},
		registry.Op{Key: registry.AssignmentsPrefix + "junk", Value: []byte("x")},
		registry.Op{Key: registry.AssignmentsPrefix + "/junk", Value: []byte("x")},
		registry.Op{Key: registry.MachineKey(machineB), Value: []byte("\xff")})
	r.assign(machineA, "web.service", registry.Target_LAUNCHED)
	u, err := r.client.Unit(r.ctx, "garbage.service")
	if err != nil || !strings.Contains(u.Broken, "units/garbage.service") {
		t.Errorf("%+v, %v", u, err)
	}
	u, err = r.client.Unit(r.ctx, "web.service")
	if err != nil || len(u.States) != 1 || u.Broken != "" {
		t.Errorf("beside it: %+v, %v", u, err)
	}
	if got := r.change(api.Change{Name: "garbage.service", Target: api.TargetLaunched}); !strings.Contains(got, "units/garbage.service") {
		t.Errorf("starting it: %s", got)
	}
	if got := r.change(api.Change{Name: "garbage.service", Target: api.TargetGone}); !strings.Contains(got, "gone") {
		t.Errorf("destroying it: %s", got)
	}
	r.write(registry.Op{Delete: registry.Prefix(registry.FilesPrefix)})
	r.server.control.Load().files = status.NewFiles()
	u, err = r.client.Unit(r.ctx, "lost.service")
	if err != nil || !golden.Equal(t, u.Broken, "pin:file-missing") {
		t.Errorf("without its file: %+v, %v", u, err)
	}
	machines, err := r.client.Machines(r.ctx)
	if err != nil || len(machines.Machines) != 2 || !strings.Contains(machines.Machines[1].Why, "machines/"+string(machineB)) {
		t.Errorf("%+v, %v", machines, err)
	}
}

func TestMachines(t *testing.T) {
	r := newRig(t)
	r.machine(machineB, "beta", "127.0.0.1:1")
	r.put(registry.MemberKey(machineA), &registry.Member{Promoted: true})
	r.put(registry.MemberKey(machineB), &registry.Member{})
	r.put(registry.LeaderKey, &registry.Leader{Machine: string(machineA)})
	r.assign(machineA, "a.service", registry.Target_LAUNCHED)
	r.assign(machineA, "b.service", registry.Target_GONE)
	list, err := r.client.Machines(r.ctx)
	must(t, err)
	if a := list.Machines[0]; !a.Leader || !a.Member || a.Units != 1 || a.Metadata["disk"] != "ssd" || a.Gate == "" {
		t.Errorf("alpha is %+v", a)
	}
	if list.Machines[1].Member {
		t.Error("a learner counts as a member")
	}
	if got := r.machines(); got != "alpha alive, beta silent" {
		t.Errorf("at first %s", got)
	}
	r.clock.move(status.DeadAfter)
	if got := r.machines(); got != "alpha alive, beta dead" {
		t.Errorf("later %s", got)
	}
	r.put(registry.AwayKey(machineB), &registry.Away{SinceUnixMs: r.clock.now().UnixMilli()})
	if got := r.machines(); got != "alpha alive, beta away" {
		t.Errorf("with its away mark %s", got)
	}
	r.clock.move(status.AwayLimit)
	if got := r.machines(); got != "alpha alive, beta dead" {
		t.Errorf("away too long %s", got)
	}
	r.alive(machineB)
	r.write(registry.Op{Delete: registry.Single(registry.AwayKey(machineB))})
	if got := r.machines(); got != "alpha alive, beta alive" {
		t.Errorf("back %s", got)
	}
}

func TestMachineIsAwayWhileItsLeaseLasts(t *testing.T) {
	r := newRig(t)
	r.machine(machineB, "beta", "127.0.0.1:1")
	r.alive(machineB)
	r.put(registry.AwayKey(machineB), &registry.Away{SinceUnixMs: r.clock.now().UnixMilli()})
	r.assign(machineB, "web.service", registry.Target_LAUNCHED)
	r.observe(machineB, "web.service", "active", "running")
	if got, want := r.list(), "web.service unknown [beta away: assigned launched loaded/active/running]\n"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	// So it can be removed at once, too.
	if _, err := r.client.RemoveMachine(r.ctx, "beta", false); err != nil {
		t.Fatal(err)
	}
	if rest, err := r.store.Range(r.ctx, registry.Single(registry.AliveKey(machineB))); err != nil || len(rest.Records) != 0 {
		t.Errorf("left behind: %v, %v", rest, err)
	}
}

func TestSuspectedMachine(t *testing.T) {
	r := newRig(t)
	p := status.New(r.cache.View(), status.NewFiles(), status.Health{Suspected: func(registry.MachineID) bool { return true }}, r.clock.now())
	if _, err := r.client.Machines(r.ctx); err != nil { // so that the copy has A
		t.Fatal(err)
	}
	p = status.New(r.cache.View(), status.NewFiles(), p.Health, r.clock.now())
	if got := p.AllMachines(nil); len(got) != 1 || got[0].State != api.StateSuspect {
		t.Errorf("got %+v", got)
	}
}

// The list calls a machine dead when the engine does: once its lease is gone
// and gossip agrees.
func TestMachineWithoutALeaseIsDeadWhenGossipAgrees(t *testing.T) {
	for _, agrees := range []bool{false, true} {
		r := newRig(t)
		r.machine(machineB, "beta", "127.0.0.1:1")
		p, err := r.control.Fresh(r.ctx)
		must(t, err)
		r.control.Lost = func(registry.MachineID) bool { return agrees }
		start := r.clock.now()
		r.control.noteMissing(p.View, start)
		at := func(later time.Duration) string {
			return status.New(p.View, p.Files, r.control.health(start.Add(later)), start.Add(later)).Machine(machineB).State
		}
		want := map[bool]string{false: "silent silent dead", true: "silent dead dead"}[agrees]
		if got := at(time.Second) + " " + at(3*time.Second) + " " + at(time.Minute); got != want {
			t.Errorf("gossip agrees: %v; after 1 s, 3 s and a minute it is %s, want %s", agrees, got, want)
		}
	}
}

// The clock of a machine that left may be wrong; the engine doesn't go by it, nor does the
// list.
func TestMachineIsAwayByTheClockHere(t *testing.T) {
	r := newRig(t)
	r.machine(machineB, "beta", "127.0.0.1:1")
	r.control.noteMissing(r.cache.View(), r.clock.now()) // so that it was looked at before
	r.put(registry.AwayKey(machineB), &registry.Away{SinceUnixMs: r.clock.now().Add(-20 * time.Minute).UnixMilli()})
	if got := r.machines(); got != "alpha alive, beta away" {
		t.Errorf("a machine whose clock is 20 minutes slow: %s", got)
	}
}

func TestMachineSettings(t *testing.T) {
	r := newRig(t)
	yes := true
	must(t, r.client.SetMachine(r.ctx, "alpha", api.SettingsChange{Cordon: &yes, Metadata: map[string]string{"region": "eu", "disk": "hdd"}}))
	must(t, r.client.SetMachine(r.ctx, "aaaa", api.SettingsChange{Unset: []string{"disk"}}))
	list, err := r.client.Machines(r.ctx)
	must(t, err)
	a := list.Machines[0]
	if _, has := a.Metadata["disk"]; has || a.Metadata["region"] != "eu" || !a.Cordon || a.Drain {
		t.Errorf("alpha is %+v", a)
	}
	if err := r.client.SetMachine(r.ctx, "alpha", api.SettingsChange{Unset: []string{"hostname"}}); api.ExitCode(err) != api.ExitUsage {
		t.Errorf("its host name: %v", err)
	}
	if err := r.client.SetMachine(r.ctx, "nobody", api.SettingsChange{}); api.ExitCode(err) != api.ExitUnknown {
		t.Errorf("an unknown machine: %v", err)
	}
}

func TestRemoveMachine(t *testing.T) {
	r := newRig(t)
	r.machine(machineB, "beta", "127.0.0.1:1")
	r.put(registry.SettingsKey(machineB), &registry.Settings{Cordon: true})
	if _, err := r.client.RemoveMachine(r.ctx, machineA, false); api.ExitCode(err) != api.ExitFailed || !golden.Matches(t, err, "is-alive alpha") {
		t.Errorf("one that is alive: %v", err)
	}
	if _, err := r.client.RemoveMachine(r.ctx, "beta", false); err != nil {
		t.Fatal(err)
	}
	rest, err := r.store.Range(r.ctx, registry.Prefix(registry.SettingsPrefix))
	if err != nil || len(rest.Records) != 1 || rest.Records[0].Key != registry.RemovedKey(machineB) || rest.Records[0].Lease == 0 {
		t.Errorf("left behind: %v, %v", rest, err)
	}
	if _, err := r.client.RemoveMachine(r.ctx, "beta", false); api.ExitCode(err) != api.ExitUnknown {
		t.Errorf("once more: %v", err)
	}
	member := func(m registry.MachineID, promoted bool) {
		r.put(registry.MemberKey(m), &registry.Member{EtcdId: 7, Promoted: promoted})
	}
	refused := func(pin string) {
		t.Helper()
		if _, err := r.client.RemoveMachine(r.ctx, machineA, true); api.ExitCode(err) != api.ExitFailed || !golden.Matches(t, err, pin) {
			t.Errorf("got %v, want %q", err, pin)
		}
	}
	member(machineA, true)
	refused("only-member alpha")
	r.alive(machineC)
	member(machineC, false)
	refused("only-member alpha")
	member(machineC, true)
	member(machineB, true) // of a machine that was removed, but whose member is not removed yet
	refused("no-quorum 1 2")
	r.write(registry.Op{Delete: registry.Single(registry.MemberKey(machineB))})
	r.put(registry.LeaderKey, &registry.Leader{Machine: string(machineA)})
	if _, err := r.client.RemoveMachine(r.ctx, machineA, true); err != nil {
		t.Errorf("by force: %v", err)
	}
	if leader, err := r.store.Range(r.ctx, registry.Single(registry.LeaderKey)); err != nil || len(leader.Records) != 0 {
		t.Errorf("others wait for its engine's lease to end: %v, %v", leader, err)
	}
	// It need not wait for the end of its lease to join again.
	if alive, err := r.store.Range(r.ctx, registry.Single(registry.AliveKey(machineA))); err != nil || len(alive.Records) != 0 {
		t.Errorf("it counts as alive: %v, %v", alive, err)
	}
}

// TestRemoveControlMachine: its etcd member is needed until the engine leader has taken
// it out.
func TestRemoveControlMachine(t *testing.T) {
	r := newRig(t)
	control := func(m registry.MachineID, name string) {
		r.machine(m, name, "127.0.0.1:1")
		r.alive(m)
		r.put(registry.MemberKey(m), &registry.Member{EtcdId: 7, Promoted: true})
	}
	r.put(registry.MemberKey(machineA), &registry.Member{EtcdId: 7, Promoted: true})
	if _, err := r.client.RemoveMachine(r.ctx, machineA, false); !golden.Matches(t, err, "only-member alpha") {
		t.Errorf("the only member: %v", err)
	}
	control(machineB, "beta")
	control(machineC, "gamma")
	if _, err := r.client.RemoveMachine(r.ctx, "beta", false); !golden.Matches(t, err, "one-of-three beta --force") {
		t.Errorf("one of three: %v", err)
	}
	plan := func(name string) *machines.Removal {
		gone, err := machines.PlanRemoval(r.control.Cached(), name, true, machines.Mark{})
		must(t, err)
		return gone
	}
	must(t, r.cache.Fresh(r.ctx))
	first, second := plan("beta"), plan("gamma")
	if _, err := r.store.Commit(r.ctx, first.Preconditions, first.Ops); err != nil {
		t.Fatal(err)
	}
	if _, err := r.store.Commit(r.ctx, second.Preconditions, second.Ops); !errors.Is(err, registry.ErrPrecondition) {
		t.Errorf("two at once: %v", err)
	}
	control(machineB, "beta")
	r.put(registry.AwayKey(machineC), &registry.Away{SinceUnixMs: time.Now().UnixMilli()})
	if _, err := r.client.RemoveMachine(r.ctx, "beta", true); api.IDOf(err) != "failed" || !golden.Matches(t, err, "of-its-other-members 1 2") {
		t.Errorf("with one that was just stopped: %v", err)
	}
	r.write(registry.Op{Delete: registry.Single(registry.AwayKey(machineC))})
	taken := time.AfterFunc(100*time.Millisecond, func() { r.write(registry.Op{Delete: registry.Single(registry.MemberKey(machineB))}) })
	defer taken.Stop()
	if gone, err := r.client.RemoveMachine(r.ctx, "beta", true); err != nil || gone.Leaving {
		t.Errorf("%+v, %v", gone, err)
	}
	if left, err := r.store.Range(r.ctx, registry.Single(registry.MemberKey(machineB))); err != nil || len(left.Records) != 0 {
		t.Errorf("it didn't wait for etcd: %v, %v", left, err)
	}
}

// TestRemoveMachineWithoutAnAnswer: the mark that keeps a machine out lasts, whether its
// removal was carried out or still will be.
func TestRemoveMachineWithoutAnAnswer(t *testing.T) {
	for _, late := range []bool{false, true} {
		r := newRig(t)
		r.machine(machineB, "beta", "127.0.0.1:1")
		mute := &muteStore{Store: r.store, late: late}
		r.control.Store = mute
		if _, err := r.client.RemoveMachine(r.ctx, "beta", false); late != (api.ExitCode(err) == api.ExitNoAnswer) || !late && err != nil {
			t.Errorf("late %v: %v", late, err)
		}
		if late {
			must(t, mute.rest())
		}
		mark, err := r.store.Range(r.ctx, registry.Single(registry.RemovedKey(machineB)))
		if err != nil || len(mark.Records) != 1 {
			t.Errorf("late %v: the machine would come back: %v, %v", late, mark, err)
		}
	}
}

// muteStore is a store that answers no Commit. It carries the first one out
// at once, or later in rest if late is set.
type muteStore struct {
	registry.Store
	late bool
	rest func() error
}

func (s *muteStore) Commit(
	ctx context.Context, preconditions []registry.Precondition, ops []registry.Op,
) (registry.Revision, error) {
	if s.rest != nil {
		return 0, registry.ErrNoAnswer
	}
	s.rest = func() error {
		_, err := s.Store.Commit(context.Background(), preconditions, ops)
		return err
	}
	if !s.late {
		if err := s.rest(); err != nil {
			return 0, err
		}
	}
	return 0, registry.ErrNoAnswer
}

// A registry that is away for a moment, as while etcd's leader changes, delays
// a list and does not fail it.
func TestListWaitsForARegistryThatComesBack(t *testing.T) {
	r := newRig(t)
	r.mustSubmit(web, "", "web.service")
	r.store.Cut()
	heal := time.AfterFunc(3*freshAgain, r.store.Heal)
	defer heal.Stop()
	units, err := r.client.Units(r.ctx)
	if err != nil || units.Stale != 0 || len(units.Units) != 1 {
		t.Errorf("%d units, %v old, %v", len(units.Units), units.Stale, err)
	}
}

func TestStaleListWhenTheRegistryIsSilent(t *testing.T) {
	t.Parallel() // it waits for a while
	r := impatientRig(t)
	r.mustSubmit(web, "", "web.service")
	r.store.Cut()
	units, err := r.client.Units(r.ctx)
	if err != nil || units.Stale <= 0 || show(units.Units...) != "web.service inactive\n" {
		t.Errorf("units %+v, %v", units, err)
	}
	if machines, err := r.client.Machines(r.ctx); err != nil || machines.Stale <= 0 || len(machines.Machines) != 1 {
		t.Errorf("machines %+v, %v", machines, err)
	}
	if u, err := r.client.Unit(r.ctx, "web.service"); err != nil || u.Stale <= 0 {
		t.Errorf("unit %+v, %v", u, err)
	}
	if src, err := r.client.File(r.ctx, unit.HashOf([]byte(web))); err != nil || string(src) != web {
		t.Errorf("file %q, %v", src, err)
	}
	_, err = r.client.Apply(r.ctx, api.Apply{Changes: []api.Change{{Name: "web.service", Target: api.TargetLaunched}}})
	if api.ExitCode(err) != api.ExitNoAnswer {
		t.Errorf("a change: exit %d, %v", api.ExitCode(err), err)
	}
	r.store.Heal()
	if units, err := r.client.Units(r.ctx); err != nil || units.Stale != 0 {
		t.Errorf("healed: %+v, %v", units, err)
	}
}

// A copy that never was complete is an error, never an empty list.
func TestNoListBeforeTheRegistryWasRead(t *testing.T) {
	t.Parallel() // it waits for a while
	r := newRig(t)
	r.store.Cut()
	must(t, r.server.SetControl(&Control{Store: r.store, Cache: registry.NewCache(r.store, CacheRanges(), r.server.Log)}))
	if units, err := r.client.Units(r.ctx); api.ExitCode(err) != api.ExitNoAnswer {
		t.Errorf("got %+v, %v", units, err)
	}
}

func TestWatch(t *testing.T) {
	r := newRig(t)
	r.mustSubmit(web, "", "web.service")
	ctx, cancel := context.WithTimeout(r.ctx, 20*time.Second)
	defer cancel()
	steps := []struct {
		see  string
		then func()
	}{
		{"nobody.service unknown\n", func() {}},
		{"web.service inactive\n", func() { r.change(api.Change{Name: "web.service", Target: api.TargetLaunched}) }},
		{"web.service launched\n", func() { r.assign(machineA, "web.service", registry.Target_LAUNCHED) }},
		{"web.service launched [alpha alive: assigned launched]\n", func() { r.observe(machineA, "web.service", "active", "running") }},
		{"web.service launched [alpha alive: assigned launched loaded/active/running]\n", func() {
			r.write(registry.Op{Delete: registry.Prefix(registry.UnitsPrefix)}, registry.Op{Delete: registry.Prefix(registry.AssignmentsPrefix)},
				registry.Op{Delete: registry.Prefix(registry.ObservedPrefix)})
		}},
		{"web.service unknown\n", func() { r.mustSubmit(web, "", "nobody.service") }},
		{"nobody.service inactive\n", nil},
	}
	for u, err := range r.client.Watch(ctx, "web.service", "nobody.service") {
		if err != nil {
			t.Fatalf("waiting for %s: %v", steps[0].see, err)
		}
		if got := show(u); got != steps[0].see {
			t.Fatalf("saw %swant %s", got, steps[0].see)
		}
		if steps[0].then == nil {
			return
		}
		steps[0].then()
		steps = steps[1:]
	}
	t.Fatalf("the watch ended, still waiting for %s", steps[0].see)
}

func TestWatchEndsWithItsContext(t *testing.T) {
	r := newRig(t)
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	var last error
	for _, err := range r.client.Watch(ctx, "web.service") {
		last = err
		cancel()
	}
	if api.ExitCode(last) != api.ExitCanceled {
		t.Errorf("it ended with %v", last)
	}
}

// While its registry starts, a control machine asks nobody else.
func TestControlMachineThatIsStarting(t *testing.T) {
	r := newRig(t)
	must(t, r.server.SetControl(nil))
	if _, err := r.client.Units(r.ctx); api.ExitCode(err) != api.ExitNoAnswer || !golden.Matches(t, err, "still-starting") {
		t.Errorf("exit %d: %v", api.ExitCode(err), err)
	}
	both, err := api.Dial(r.socket+","+newRig(t).socket, nil)
	must(t, err)
	defer both.Close()
	if _, err := both.CreateToken(r.ctx, api.TokenRequest{}); err != nil {
		t.Errorf("a change, which the next can make: %v", err)
	}
	must(t, r.server.SetControl(r.control))
	if _, err := r.client.Units(r.ctx); err != nil {
		t.Error(err)
	}
}

// machines lists the machines with their states.
func (r *rig) machines() string {
	r.t.Helper()
	list, err := r.client.Machines(r.ctx)
	must(r.t, err)
	var words []string
	for _, m := range list.Machines {
		words = append(words, m.Hostname+" "+m.State)
	}
	return strings.Join(words, ", ")
}

// After a power cut the lease of the previous boot lasts for some seconds. What that boot
// reported isn't called active, once gossip has heard of the new one.
func TestPowerCutEndsWhatABootTold(t *testing.T) {
	r := newRig(t)
	r.machine(machineB, "beta", "127.0.0.1:1")
	r.alive(machineB)
	r.assign(machineB, "web.service", registry.Target_LAUNCHED)
	r.observe(machineB, "web.service", "active", "running")
	boot := "boot-" + string(machineB)
	r.control.Boot = func(m registry.MachineID) string { return boot }
	if got, want := r.list(), "web.service unknown [beta alive: assigned launched loaded/active/running]\n"; got != want {
		t.Errorf("in the same boot: got %s, want %s", got, want)
	}
	boot = "the next"
	if got := r.list(); strings.Contains(got, "active") {
		t.Errorf("in the next boot: got %s", got)
	}
}
