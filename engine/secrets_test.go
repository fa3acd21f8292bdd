package engine

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// rotation is a cluster whose units have the secrets cert and key, and whose machines do what they
// are told.
type rotation struct {
	*world
	now      time.Time
	restarts map[string]int // by machine/unit
	has      map[string]*registry.Assignment
}

func bothAt(revision uint64) map[string]uint64 {
	return map[string]uint64{"cert": revision, "key": revision}
}

func newRotation(t *testing.T, units string) *rotation {
	r := &rotation{world: newWorld(t, "machine m1\nmachine m2\nmachine m3\n"+units), now: start, restarts: map[string]int{}, has: map[string]*registry.Assignment{}}
	r.eachUnit(func(_ unit.Name, u *registry.Unit) {
		registry.AddVersion(u, &registry.UnitVersion{File: u.File, Secrets: bothAt(1)})
	})
	r.run("", false)
	clear(r.restarts)
	return r
}

func (r *rotation) eachUnit(change func(unit.Name, *registry.Unit)) {
	for _, rec := range r.records(registry.Prefix(registry.UnitsPrefix)) {
		u, err := registry.Decode[registry.Unit](rec)
		must(r.t, err)
		change(unit.Name(strings.TrimPrefix(rec.Key, registry.UnitsPrefix)), u)
		r.put(rec.Key, u)
	}
}

// set writes revision 2 of both secrets, as the API does.
func (r *rotation) set(previous uint64, onTrial map[string]uint64) {
	for name := range bothAt(2) {
		r.put(registry.SecretKey(name), &registry.Secret{Revision: 2, Previous: previous})
	}
	r.eachUnit(func(_ unit.Name, u *registry.Unit) {
		before := registry.Present(u)
		registry.AddVersion(u, &registry.UnitVersion{File: u.File, Secrets: bothAt(2)})
		if u.Generation++; u.Target == registry.Target_LAUNCHED {
			u.Rollout = &registry.Rollout{Generation: u.Generation, Before: before, OnTrial: onTrial}
		}
	})
}

// run lets time pass until all is at rest. The units that match the pattern fails fail with
// revision 2, after a while. With fickle, the leader changes after each transaction about a secret
// or a rollback.
func (r *rotation) run(fails string, fickle bool) {
	var x *index
	for i := range 300 {
		if r.now = r.now.Add(time.Second); x == nil {
			x, r.known = r.index(nil), map[string]registry.Revision{}
		}
		r.feed(x, r.now)
		changes := x.decided(r.now)
		last := slices.IndexFunc(changes, func(c state.Change) bool {
			return c.Note == "secret rolled back" || c.Note == "new version rolled back"
		})
		if fickle && last >= 0 {
			changes, x = changes[last:last+1], nil
		}
		r.carryOut(changes)
		r.obey(fails, i >= 100)
	}
}

func (r *rotation) obey(fails string, late bool) {
	for _, rec := range r.records(registry.Prefix(registry.AssignmentsPrefix)) {
		at := strings.TrimPrefix(rec.Key, registry.AssignmentsPrefix)
		m, name, _ := registry.CutMachineUnit(at)
		a, err := registry.Decode[registry.Assignment](rec)
		must(r.t, err)
		if had := r.has[at]; !maps.Equal(had.GetSecrets(), a.Secrets) || a.RestartGeneration > had.GetGeneration() {
			r.restarts[at]++
			if a.Secrets["cert"] == 1 && a.Target == registry.Target_LAUNCHED && a.ReloadGeneration == a.Generation {
				r.t.Errorf("%s is only reloaded on its way back", at)
			}
		}
		r.has[at] = a
		o := done(a, "boot1")
		if bad, _ := path.Match(fails, string(name)); bad && a.Secrets["cert"] == 2 {
			if o.Active = "activating"; late {
				o.Active, o.Result, o.Reason = "failed", "exit-code", "exit-code"
			}
		}
		var was *registry.Observed
		for _, rec := range r.records(registry.Single(registry.ObservedKey(m, name))) {
			was, _ = registry.Decode[registry.Observed](rec)
		}
		if o.Version = registry.RecordVersion; !proto.Equal(was, o) {
			r.put(registry.ObservedKey(m, name), o)
		}
	}
}

// state lists the current revisions of the secrets, and the revisions that units and machines have.
func (r *rotation) state() string {
	var current []uint64
	for _, rec := range r.records(registry.Prefix(registry.SecretsPrefix)) {
		s, err := registry.Decode[registry.Secret](rec)
		must(r.t, err)
		if current = append(current, registry.CurrentRevision(s)); s.Reverting {
			r.t.Errorf("%s is still being reverted", rec.Key)
		}
	}
	text := fmt.Sprint("current ", current)
	r.eachUnit(func(name unit.Name, u *registry.Unit) {
		text += fmt.Sprintf("; %s %d %d", strings.TrimSuffix(string(name), ".service"), u.Secrets["cert"], u.Secrets["key"])
		for at, a := range r.has {
			if strings.HasSuffix(at, "/"+string(name)) && !maps.Equal(a.Secrets, u.Secrets) {
				r.t.Errorf("%s has %v, and its unit %v", at, a.Secrets, u.Secrets)
			}
		}
	})
	return text
}

func TestSecretsAreTakenBack(t *testing.T) {
	const units = `unit api@.service inactive
		unit api@1.service launched
		unit api@2.service launched
		unit backup.service loaded
		unit web@.service inactive Nice=1
		unit web@1.service launched Nice=1
		unit web@2.service launched Nice=1`
	const (
		allOld  = "current [1 1]; api@ 1 1; api@1 1 1; api@2 1 1; backup 1 1; web@ 1 1; web@1 1 1; web@2 1 1"
		onlyWeb = "current [2 2]; api@ 2 2; api@1 2 2; api@2 2 2; backup 2 2; web@ 1 1; web@1 1 1; web@2 1 1"
	)
	for _, c := range []struct {
		name, fails string
		previous    uint64
		onTrial     map[string]uint64
		want        string
	}{
		{"good values stay", "", 1, bothAt(2), strings.NewReplacer(" 1 1", " 2 2", "1 1]", "2 2]").Replace(allOld)},
		{"a template that has settled goes back with the one that fails", "web*", 1, bothAt(2), allOld},
		{"two templates fail at once", "*", 1, bothAt(2), allOld},
		{"a rollout that secret set did not begin takes no secret back", "web*", 1, nil, onlyWeb},
		{"nor does one with revisions that were replaced since", "web*", 1, bothAt(1), onlyWeb},
		{"a first value stays", "web*", 0, bothAt(2), onlyWeb},
	} {
		for _, fickle := range []bool{false, true} {
			r := newRotation(t, units)
			r.set(c.previous, c.onTrial)
			r.run(c.fails, fickle)
			if got := r.state(); got != c.want {
				t.Errorf("%s, with changes of leader %t:\ngot  %s\nwant %s", c.name, fickle, got, c.want)
			}
		}
	}
}

func TestBadSecretRestartsOnlyTheCopyThatHadIt(t *testing.T) {
	r := newRotation(t, "unit proxy.service launched Global=yes")
	r.set(1, bothAt(2))
	r.run("*", false)
	if got, want := fmt.Sprint(r.state(), " ", r.restarts), "current [1 1]; proxy 1 1 map[m1/proxy.service:2]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestRevertSecrets(t *testing.T) {
	takenBack := map[string]*registry.Secret{"cert": {Revision: 2, Previous: 1, TakenBack: "web failed"}}
	with := func(change func(*registry.Unit)) *registry.Unit {
		u := &registry.Unit{File: "new", Target: registry.Target_LAUNCHED, Generation: 5, Secrets: bothAt(2)}
		change(u)
		return rolling.RevertSecrets(u, takenBack, start)
	}
	if u := with(func(*registry.Unit) {}); rolling.PhaseOf(u) != rolling.Back || fmt.Sprint(u.Secrets) != "map[cert:1 key:2]" || u.History[1].Failed == "" {
		t.Errorf("a running unit: %v", u)
	}
	if u := with(func(u *registry.Unit) { u.Finished = 5 }); !registry.IsFinished(u) || u.Rollout != nil {
		t.Errorf("a finished job would run again: %v", u)
	}
	for name, change := range map[string]func(*registry.Unit){
		"a unit with another revision": func(u *registry.Unit) { u.Secrets["cert"] = 1 },
		"a destroyed unit":             func(u *registry.Unit) { u.Target = registry.Target_GONE },
		"a unit that gets a new text": func(u *registry.Unit) {
			u.Rollout = &registry.Rollout{Generation: 5, Before: &registry.UnitVersion{File: "old"}}
		},
	} {
		if u := with(change); u != nil {
			t.Errorf("%s is changed: %v", name, u)
		}
	}
}
