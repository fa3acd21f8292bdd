package sim

import (
	"time"

	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/registry"
)

// gossip is what a machine hears of the others. It can be wrong.
type gossip struct{ of *machine }

func (g gossip) Liveness(id registry.MachineID) engine.Liveness {
	g.of.mu.Lock()
	defer g.of.mu.Unlock()
	return g.of.rumours[rumour{g.of.id, id}]
}

func (g gossip) Unheard(id registry.MachineID) time.Time {
	g.of.mu.Lock()
	defer g.of.mu.Unlock()
	return g.of.unheard[rumour{g.of.id, id}]
}

type rumour struct{ by, of registry.MachineID }

// gossipTakes is how long it takes until all agree that one can't be reached.
const gossipTakes = 4 * time.Second

// spread lets machines hear each other's true state after a while.
func (w *world) spread() {
	changed := time.Now()
	w.after(gossipTakes, func() {
		w.mu.Lock()
		for _, by := range w.machines {
			for _, of := range w.machines {
				heard := by == of || by.on && of.on && !by.cut && !of.cut
				switch about := (rumour{by.id, of.id}); {
				case heard && !w.lying:
					w.rumours[about] = engine.Alive
				case w.rumours[about] == engine.Alive:
					w.rumours[about], w.unheard[about] = engine.Dead, changed
				}
			}
		}
		w.mu.Unlock()
		for _, m := range w.machines {
			if m.run != nil && m.run.leader != nil {
				m.run.leader.Wake()
			}
		}
	})
}
