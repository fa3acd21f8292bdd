package sim

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/engine/advice"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// TestSurvivalComesTrue asks what the loss of a machine would stop, and then cuts its power.
//
//test:norace it simulates many clusters
func TestSurvivalComesTrue(t *testing.T) { simulation((*world).liveWithALoss, 60, 49, 126).Run(t) }

// demands are what a unit adds to its file. A machine has room for one that asks for memory.
var demands = []string{
	"", "MemoryMax=3G\n", "MemoryMax=3G\n",
	"[X-Cluster]\nFencing=lease\n", "[X-Cluster]\nFencing=manual\n",
	"[X-Cluster]\nMachineID=m1\n", "[X-Cluster]\nMachineMetadata=hostname!=m2\n",
	"[X-Cluster]\nMachineOf=web0.service\n", "[X-Cluster]\nAfter=web0.service\n",
}

// askSurvival asks a machine's engine; the report is empty if that isn't ready.
func (w *world) askSurvival(m *machine, in machinecalls.SurvivalRequest) machinecalls.SurvivalReport {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	answer, c := make(chan machinecalls.SurvivalReport, 1), m.run
	go func() {
		report, _ := advice.Survival(ctx, c.leader, status.New(c.mirror.View(), nil, status.Health{}, time.Now()), in)
		answer <- report
	}()
	for len(answer) == 0 && !w.endless {
		w.run(10 * time.Millisecond)
	}
	return <-answer
}

// foundWithDemands makes a cluster with random units, and sometimes a plain or a replicated volume.
func (w *world) foundWithDemands(r dice) {
	w.memoryBytes = 4 << 30
	switch r.IntN(3) {
	case 0:
		l := newLedger("cp2", true)
		l.side, l.volumeFiles = pick(r, noSide, byVolume), r.sometimes(2)
		w.ledgers = map[string]*ledger{l.kind: l}
		w.found()
		w.submitGroup(l)
	case 1:
		w.hasData, w.names = true, []unit.Name{dataKind + ".service"}
		w.found()
		w.submit(w.names[0])
	default:
		w.found()
	}
	for i := range 1 + r.IntN(6) {
		u, text := unit.Name(fmt.Sprintf("web%d.service", i)), pick(r, demands...)
		if i == 0 {
			text = pick(r, demands[:len(demands)-2]...)
		}
		w.names = append(w.names, u)
		w.order(submit, u, func(next *registry.Unit, plain string) string {
			next.Target = registry.Target_LAUNCHED
			return plain + text
		})
	}
	w.run(40 * time.Second)
}

func (w *world) liveWithALoss() {
	r := w.dice("loss")
	w.foundWithDemands(r)
	victim, asked, oneVoter := pick(r, w.machines...), pick(r, w.machines[:2]...), r.sometimes(3)
	if oneVoter {
		w.machines[0].enlist()
	}
	if r.sometimes(3) {
		w.settings("cordon", pick(r, w.machines...), &registry.Settings{Version: registry.RecordVersion, Cordon: true})
	}
	w.run(5 * time.Second)
	all := w.askSurvival(asked, machinecalls.SurvivalRequest{})
	loss := w.askSurvival(asked, machinecalls.SurvivalRequest{Lose: []registry.MachineID{victim.id}}).Losses[0]
	ran := slices.DeleteFunc(slices.Clone(w.names), func(u unit.Name) bool { return isCompanion(u) || !w.isActive(u) })

	if victim.powerOff(); oneVoter && victim == w.machines[0] {
		w.leaderless = true
		w.store.Cut()
	}
	w.run(90 * time.Second)
	w.wrong = nil // the other rules expect neither these units nor a lasting loss

	var foreseen []unit.Name
	for _, s := range loss.Stops {
		foreseen = append(foreseen, s.Unit)
	}
	stopped := slices.DeleteFunc(ran, w.isActive)
	if slices.Sort(stopped); !slices.Equal(stopped, foreseen) {
		w.broken("%v have stopped, and the forecast was %+v", stopped, loss)
	}
	isNamed := slices.ContainsFunc(all.Losses, func(l machinecalls.Loss) bool { return l.Names() == victim.name })
	if survived := len(stopped) == 0 && !w.leaderless; survived == isNamed || all.Checked != len(w.machines) {
		w.broken("%v have stopped with %s, and status said: %s", stopped, victim.name, all.Line())
	}
}
