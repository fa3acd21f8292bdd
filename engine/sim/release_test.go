package sim

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/unit"
)

// TestReleasesEndWhole has two operators apply random directories to one set and roll it back, also
// while a release is under way. In a quarter of the seeds a machine dies, and in half of them
// everything goes wrong. The rules are in release_rules_test.go.
//
//test:norace it simulates many clusters
func TestReleasesEndWhole(t *testing.T) {
	simulation((*world).liveWithReleases, 250, 200035, 200570, 202270, 206737, 207608, 207831, 209218, 212925, 212971, 213849, 217465).Run(t)
}

// TestOverlappingReleasesEndWhole is the same for units whose updates overlap.
//
//test:norace it simulates many clusters
func TestOverlappingReleasesEndWhole(t *testing.T) {
	simulation(func(w *world) { w.liveWithSources(true) }, 50).Run(t)
}

const (
	setName    = "shop"
	jobTimeout = 30 * time.Second
)

// shop is what operators and rules know of the set.
type shop struct {
	sources  []source
	until    time.Time // when operators stop
	requests int
	faults   bool                     // anything may go wrong
	calm     bool                     // nothing does, and no machine dies
	plans    map[string]*planned      // by the release's ID
	release  *registry.Release        // the newest
	old      map[unit.Name]unitStatus // what it has to go back to
}

// planned is what an operator asked for, and what the set had at that moment.
type planned struct {
	want directory
	saw  map[unit.Name]unitStatus
	back bool // it is a rollback, which runs no job
}

func (w *world) liveWithReleases() { w.liveWithSources(false) }

func (w *world) liveWithSources(ready bool) {
	w.hasData, w.healthy = true, map[unit.Name]time.Time{}
	r := w.dice("operator")
	mode := r.IntN(4)
	w.shop = &shop{sources: newSources(r), until: time.Now().Add(2 * time.Minute), plans: map[string]*planned{}, calm: mode == 0, faults: mode > 1}
	for i := range w.shop.sources {
		w.shop.sources[i].ready = ready
	}
	w.found()
	if r.sometimes(3) {
		w.shop.sources = edited(r, w.shop.sources)
	}
	w.apply("first operator", directoryOf(w.shop.sources), false)
	for _, who := range []string{"first operator", "second operator"} {
		for range 1 + r.IntN(3) {
			w.after(r.upTo(110*time.Second), func() { w.operate(who) })
		}
	}
	if mode == 1 {
		w.after(r.upTo(time.Minute), func() { w.dead = pick(r, w.machines...); w.dead.powerOff() })
	}
	if w.shop.faults {
		w.suffer(2 * time.Minute)
	} else {
		w.run(2 * time.Minute)
	}
	w.awaitRelease()
	if m := w.dead; m != nil { // its copies have to catch up
		w.dead = nil
		m.boot()
	}
	since := time.Now().Add(20 * time.Second) // a slow job may still run
	if w.run(120 * time.Second); !w.endless {
		w.settled(since)
		w.checkCopies()
	}
}

// awaitRelease lets time pass until the last release has ended.
func (w *world) awaitRelease() {
	if m := w.dead; m != nil && w.latest[registry.AwayKey(m.id)].Key != "" {
		w.dead = nil // as far as anybody knows, only its clusterd was stopped
		m.boot()
	}
	for end := time.Now().Add(4 * time.Minute); apps.UnderWay(w.shop.release) && !w.endless; w.run(5 * time.Second) {
		if time.Now().After(end) {
			w.broken("%s, and never ends", apps.Describe(setName, w.shop.release))
			return
		}
	}
}

// operate has an operator apply an edited directory, or roll back to a good release.
func (w *world) operate(who string) {
	r := w.dice(who)
	record, _, _ := apps.Read(records(w.latest), setName)
	offered := slices.DeleteFunc(record.Releases, func(r *registry.Release) bool { return r.Phase != good })
	if len(offered) == 0 || !r.sometimes(3) {
		w.shop.sources = edited(r, w.shop.sources)
		w.apply(who, directoryOf(w.shop.sources), false)
		return
	}
	content, err := apps.Content(records(w.latest), pick(r, offered...))
	if err != nil {
		w.broken("%s can't roll back: %v", who, err)
		return
	}
	d := directory{}
	for u, states := range apps.Units(content) {
		if states.Want != nil {
			d[u] = w.textOf(states.Want.Version.File)
		}
	}
	w.apply(who, d, true)
}

// interferingMax is the number of requests after which no operator interferes.
const interferingMax = 12

// interfere sometimes has an operator act just when a release does, where races are likely.
func (w *world) interfere(rarely int) {
	if r := w.dice("interfere"); r.sometimes(rarely) && w.shop.requests < interferingMax {
		w.after(r.upTo(2*latency), func() { w.operate("second operator") })
	}
}

// apply begins a release as the API does. The registry may change between its read and its write.
func (w *world) apply(who string, d directory, back bool) {
	if time.Now().After(w.shop.until) {
		return
	}
	w.shop.requests++
	request := w.requestFor(who, d, back)
	p, err := apps.Propose(records(w.latest), request)
	if err != nil {
		w.broken("%s can't apply %v: %v", who, d, err)
	}
	if len(p.Set) == 0 {
		return
	}
	w.shop.plans[p.Release.Id] = &planned{want: d, saw: w.statuses(), back: back}
	ops := slices.Concat(p.Files, p.Set)
	for _, text := range slices.Compact(slices.Sorted(maps.Values(d))) {
		ops = append(ops, registry.Op{Key: registry.FileKey(unit.HashOf([]byte(text))), Value: []byte(text)})
	}
	r := w.dice(who + " writes")
	w.after(r.upTo(pick(r, 5*latency, time.Second)), func() {
		switch _, err := w.commit([]registry.Precondition{p.Precondition}, ops); {
		case errors.Is(err, registry.ErrPrecondition):
			w.apply(who, d, back)
		case errors.Is(err, registry.ErrNoAnswer), errors.Is(err, registry.ErrFull):
			w.after(3*time.Second, func() { w.apply(who, d, back) })
		case err != nil:
			panic(err)
		default:
			w.say("%s: release %d (rollback: %t): %v", who, p.Release.Number, back, d)
		}
	})
}

// requestFor asks for what clusterctl does: all units run, and those that have failed start again.
func (w *world) requestFor(who string, d directory, back bool) apps.Request {
	texts := map[unit.Hash][]byte{}
	request := apps.Request{
		Set:     setName,
		Release: &registry.Release{Id: fmt.Sprint("r", w.shop.requests), Who: who, SubmittedUnixMs: time.Now().UnixMilli(), JobTimeoutMs: jobTimeout.Milliseconds()},
		Text: func(h unit.Hash) []byte {
			if text, sent := texts[h]; sent {
				return text
			}
			return []byte(w.textOf(string(h)))
		},
	}
	for _, u := range d.names() {
		h := unit.HashOf([]byte(d[u]))
		texts[h] = []byte(d[u])
		state := &registry.UnitState{Version: &registry.UnitVersion{File: string(h)}, Set: setName, Finished: back && kindOf(u) == "job"}
		if !u.IsTemplate() {
			state.Target = registry.Target_LAUNCHED
		}
		request.Units = append(request.Units, apps.Wanted{Name: u, State: state, Again: !state.Finished && w.hasFailed(u)})
	}
	return request
}

func (w *world) hasFailed(u unit.Name) bool {
	if now := w.unitNow(u); registry.IsFinished(now) {
		return now.Failure != ""
	}
	return slices.ContainsFunc(w.placesOf(w.latest, u), func(m *machine) bool {
		o, _ := registry.Decode[registry.Observed](w.latest[registry.ObservedKey(m.id, u)])
		return o.GetActive() == "failed"
	})
}

func (w *world) textOf(file string) string {
	return string(w.latest[registry.FileKey(unit.Hash(file))].Value)
}

// records is the registry, as package apps reads it.
type records map[string]registry.Record

func (all records) Get(key string) (registry.Record, bool) {
	rec, there := all[key]
	return rec, there
}

func (all records) Range(r registry.Range) iter.Seq[registry.Record] {
	return func(yield func(registry.Record) bool) {
		for _, key := range slices.Sorted(maps.Keys(all)) {
			if r.Contains(key) && !yield(all[key]) {
				return
			}
		}
	}
}

// unitStatus is what a release determines of a unit.
type unitStatus struct {
	file   string
	target registry.Target
}

func (s unitStatus) String() string { return fmt.Sprintf("%.4s %s", s.file, word(s.target)) }

// statuses are those of the set's units that are not being destroyed.
func (w *world) statuses() map[unit.Name]unitStatus {
	all := map[unit.Name]unitStatus{}
	for key := range w.latest {
		if name, isUnit := strings.CutPrefix(key, registry.UnitsPrefix); isUnit && w.inSet(unit.Name(name)) {
			if u := w.unitNow(unit.Name(name)); u.Target != registry.Target_GONE {
				all[unit.Name(name)] = unitStatus{u.File, u.Target}
			}
		}
	}
	return all
}

// statuses are those that the units have after a good release.
func (d directory) statuses() map[unit.Name]unitStatus {
	all := map[unit.Name]unitStatus{}
	for u, text := range d {
		s := unitStatus{string(unit.HashOf([]byte(text))), registry.Target_LAUNCHED}
		if u.IsTemplate() {
			s.target = registry.Target_INACTIVE
		}
		all[u] = s
	}
	return all
}
