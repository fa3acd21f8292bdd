package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// TestUpdatesKeepInstances gives three instances new versions: good ones, broken ones, and ones
// that no machine takes. In half of the seeds everything else goes wrong, too. The rule: no update
// leaves fewer healthy instances than MinAvailable=.
//
//test:norace it simulates many clusters
func TestUpdatesKeepInstances(t *testing.T) {
	simulation((*world).liveWithUpdates, 800, 200362, 213156, 213266).Run(t)
}

const (
	instanceKind = "ins"
	minAvailable = 2
	instanceText = "[Service]\nExecStart=/bin/serve\n[X-Cluster]\nMinAvailable=2\nUpdateSettle=2s\n"
)

// versions are what is added to the instances' text. The rules know bad ones by the word broken.
var versions = []string{"", "", "# broken\n", "# broken\nMachineMetadata=disk=nvme\n", "# broken\nMachineID=m9\n"}

func (w *world) liveWithUpdates() {
	w.found()
	w.healthy = map[unit.Name]time.Time{}
	for i := range 3 {
		w.names = append(w.names, unit.Name(fmt.Sprintf("%s@%d.service", instanceKind, i+1)))
		w.submit(w.names[i])
	}
	w.run(5 * time.Second)
	r := w.dice("operator")
	for i := range 1 + r.IntN(4) {
		text := fmt.Sprintf("# %d\n%s%s", i, instanceText, pick(r, versions...))
		w.after(r.upTo(2*time.Minute), func() {
			for _, u := range w.names {
				w.order("change", u, func(*registry.Unit, string) string { return text })
			}
		})
	}
	if r.sometimes(2) {
		w.suffer(2 * time.Minute)
	} else {
		w.run(2 * time.Minute)
	}
	if m := w.dead; m != nil && w.latest[registry.AwayKey(m.id)].Key != "" {
		// Its instances stay there until AwayLimit=, and MinAvailable= holds the others' update back.
		w.run(time.Minute)
		w.dead = nil
		m.boot()
	}
	since := time.Now()
	if w.run(100 * time.Second); !w.endless {
		w.settled(since)
	}
}

// serving returns the assignment with which records show an instance to be healthy; nil if they don't.
func (w *world) serving(records map[string]registry.Record, u unit.Name) (*machine, *registry.Assignment) {
	for _, m := range w.placesOf(records, u) {
		a, _ := registry.Decode[registry.Assignment](records[registry.AssignmentKey(m.id, u)])
		o, _ := registry.Decode[registry.Observed](records[registry.ObservedKey(m.id, u)])
		alive, _ := registry.Decode[registry.Alive](records[registry.AliveKey(m.id)])
		if o.GetActive() == "active" && o.File == a.File && o.Incarnation == alive.GetIncarnation() {
			return m, a
		}
	}
	return nil, nil
}

// checkAvailable looks at a change of the registry, in which the engine may have stopped healthy
// instances for an update. An instance that failed by itself a moment ago still counts as healthy:
// the engine may not know yet.
func (w *world) checkAvailable(before map[string]registry.Record) {
	var updated []unit.Name
	for _, u := range w.names {
		m, was := w.serving(before, u)
		if was == nil {
			continue
		}
		w.healthy[u] = time.Now()
		now, _ := registry.Decode[registry.Assignment](w.latest[registry.AssignmentKey(m.id, u)])
		if now != nil && now.File != was.File && (now.Target != registry.Target_GONE || w.staysOn(u, m) != "") {
			updated = append(updated, u)
			delete(w.healthy, u)
		}
	}
	left := slices.DeleteFunc(slices.Clone(w.names), func(u unit.Name) bool { return time.Since(w.healthy[u]) > slack })
	if len(updated) > 0 && len(left) < minAvailable {
		w.broken("an update stops %v, and leaves only %v healthy", updated, left)
	}
}
