package sim

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/backup"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/store/snapshot"
	"github.com/clusterd/clusterd/unit"
)

// backUp saves the registry as it is, and restores it from that after a while.
func (w *world) backUp(age time.Duration) {
	all, err := w.store.Range(context.Background(), registry.Everything())
	if err != nil { // it has no leader; then there is no backup
		return
	}
	w.say("registry: backed up")
	orders, worked := maps.Clone(w.book.orders), maps.Clone(w.book.worked)
	w.after(age, func() {
		w.say("registry: lost, and restored from the backup")
		maps.Copy(w.book.worked, worked) // jobs that were destroyed since come back as finished
		w.restore(backup.Cluster{Cluster: snapshot.Cluster{Header: snapshot.Header{Revision: all.Revision}, Records: all.Records}}, orders)
	})
}

// restore does what clusterd restore does on a fresh machine. What is on its way to the
// registry that is lost never arrives.
func (w *world) restore(from backup.Cluster, orders map[unit.Name]*registry.Unit) {
	ops, _, err := from.Restored(time.Now())
	if err != nil {
		panic(err)
	}
	store, at := mem.New(mem.Options{}), registry.Revision(0)
	for part := range slices.Chunk(ops, registry.OpsMin) {
		if at, err = store.Commit(context.Background(), nil, part); err != nil {
			panic(err)
		}
	}
	w.unfollow()
	w.mu.Lock()
	w.past, w.told, w.compacted = nil, 0, at
	w.mu.Unlock()
	w.restores, w.leaderless, w.full = w.restores+1, false, false
	w.latest = map[string]registry.Record{}
	held, err := store.Range(context.Background(), registry.Everything())
	if err != nil {
		panic(err)
	}
	for _, rec := range held.Records {
		w.latest[rec.Key] = rec
	}
	w.begin(store, at)
	w.forgive(orders)
	if w.lans != nil {
		w.noteRestore()
	}
	for _, m := range w.machines {
		m.hearOfRestore()
	}
}

// hearOfRestore lets the machine hear by gossip, in a while, that the cluster has
// another registry. clusterd then starts again.
func (m *machine) hearOfRestore() {
	m.after(m.dice("hears "+m.name).upTo(2*time.Second), func() {
		if m.run != nil && !m.cut && m.run.link.to != m.restores {
			m.beginAgain(registry.ErrRestored)
		}
	})
}

// forgive makes the rules use the orders that the backup has. What runs is to go on as it
// is, whatever the registry says of it, until an operator asks for something else.
func (w *world) forgive(orders map[unit.Name]*registry.Unit) {
	before := w.book.orders
	maps.DeleteFunc(orders, func(u unit.Name, _ *registry.Unit) bool { return w.latest[registry.UnitKey(u)].Key == "" })
	w.book.orders, w.book.counted, w.book.restored = orders, time.Now(), time.Now()
	clear(w.book.left)
	for u, done := range w.book.work { // what is ordered from now on is new, though it has the same numbers
		w.book.work[u] = slices.DeleteFunc(done, func(p piece) bool { return p.generation > orders[u].GetGeneration() })
	}
	for u, order := range orders { // one run also counts for the earlier orders
		for g := order.Generation + 1; g < order.Generation+10; g++ {
			if w.book.worked[run(u, g)] {
				w.book.worked[run(u, order.Generation)] = true
			}
		}
	}
	for _, m := range w.machines {
		w.noteSettings(registry.Event{Record: registry.Record{Key: registry.SettingsKey(m.id), Value: w.latest[registry.SettingsKey(m.id)].Value}})
		w.book.silent[m.id], m.lost = time.Now(), time.Now() // it has told this registry nothing yet
		if m.on {
			for u, r := range m.systemd.runs {
				changing := before[u].GetFile() != string(unit.HashOf([]byte(r.file))) || before[u].GetRestartGeneration() > r.generation
				r.outlives = r.alive() && !changing && w.copies(u) == 1
			}
		}
	}
}

// copies is how many machines run a unit.
func (w *world) copies(u unit.Name) int {
	n := 0
	for _, m := range w.machines {
		if m.on && m.systemd.runs[u] != nil && m.systemd.runs[u].alive() {
			n++
		}
	}
	return n
}

// adopt lets an operator adopt the units that run differently from what the registry says. Like
// clusterctl adopt, it also takes those that are reported as starting while they wait for a hook.
func (w *world) adopt() {
	adopted := map[unit.Name]bool{}
	for _, m := range w.machines {
		if !m.on {
			continue
		}
		for _, u := range slices.Sorted(maps.Keys(m.systemd.files)) {
			r, now, text := m.systemd.runs[u], w.unitNow(u), sourceOf(string(m.systemd.files[u][0]))
			o, _ := registry.Decode[registry.Observed](w.latest[registry.ObservedKey(m.id, u)])
			active := "activating"
			if r != nil && r.alive() {
				text, active = r.file, r.active
			} else if o.GetActive() != active {
				continue
			}
			hash := string(unit.HashOf([]byte(text)))
			if now.Target == registry.Target_LAUNCHED && now.File == hash {
				continue
			}
			if o.GetFile() != hash || o.Active != active {
				w.broken("%s runs on %s otherwise than the registry has it, and is not listed: %v", u, m.name, o)
			}
			if adopted[u] {
				continue // one copy's text counts as the unit's
			}
			adopted[u] = true
			w.order(submit, u, func(next *registry.Unit, _ string) string {
				next.Target = registry.Target_LAUNCHED
				return text
			})
		}
	}
}
