package sim

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/service/replicator/host"
	"github.com/clusterd/clusterd/agent/service/replicator/hostsim"
	"github.com/clusterd/clusterd/agent/volume/replica/confirm"
	"github.com/clusterd/clusterd/engine/sim/exception"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
)

// TestConfirmedWritesSurvive has callers write through an ingress that waits for the standbys, under
// all faults of replicated volumes. Only an operator may give a confirmed write up.
//
//test:norace it simulates many clusters
//test:data confirmed writes
func TestConfirmedWritesSurvive(t *testing.T) {
	simulation((*world).liveWithCallers, 240, 45, 528223391).Run(t)
}

// ingressID is a fourth machine, which reaches the others through every partition.
const ingressID = "ingress"

// answerMax is how long the ingress holds an answer.
const answerMax = confirm.WaitMax

// callers is a model of the proxy. Its table may be far behind the registry.
type callers struct {
	*world
	l       *ledger
	machine *hostsim.Machine
	peers   host.Peers
	table   *registry.Dataset
	staleTo time.Time
	calls   int
	refused int
	alone   int // answers that were confirmed without a standby
	unsent  int // requests that were not forwarded
}

func (w *world) liveWithCallers() {
	r := w.dice("callers")
	faultless := r.sometimes(6)
	l := newLedger(pick(r, "cp2", "cp2", "cp3"), faultless)
	l.buffers = r.sometimes(2)
	c := w.addCallers(l)
	defer c.end()
	more := []mishap{{"stale table", func(*world, *machine) { c.staleTo = time.Now().Add(w.dice("stale").upTo(time.Minute)) }}}
	if !faultless {
		more = append(more, standbyThenPrimary, primaryReboot, primaryAndOneStandbyApart)
	}
	w.liveWithLedgers(!faultless && r.sometimes(5), more, l)
	w.checkConfirmed(l)
}

// standbyThenPrimary is how a write gets confirmed without a standby that later could be promoted.
var standbyThenPrimary = mishap{"standby, then holder", func(w *world, m *machine) {
	r := w.dice("both")
	apart := r.upTo(20 * time.Second)
	m.pool.blocked = time.Now().Add(apart)
	m.pool.disturb(apart)
	w.say("%s: streams are blocked for %v", m.name, apart.Round(time.Second))
	w.after(r.upTo(apart+2*time.Second), func() { w.strikePrimary(mishapCalled(pick(r, "power cut", "partition"))) })
}}

// primaryReboot is too short for an election, and loses what was not synced.
var primaryReboot = mishap{"holder's reboot", func(w *world, _ *machine) {
	w.strikePrimary(mishap{do: func(_ *world, m *machine) { m.cutPower(3 * time.Second) }})
}}

var primaryAndOneStandbyApart = mishap{"holder apart with a standby", func(w *world, m *machine) {
	w.strikePrimary(mishapCalled("partition"))
	m.pool.blocked = time.Now().Add(w.dice("apart").upTo(30 * time.Second))
	m.pool.disturb(time.Until(m.pool.blocked))
}}

// addCallers is called before the cluster is founded.
func (w *world) addCallers(l *ledger) *callers {
	value := "replicated"
	if l.always {
		value = "always"
	}
	l.copies += "\nRoute=" + l.kind + ".example.org confirm=" + value + "\nRoutePort=80"
	w.floats = true
	c := &callers{world: w, l: l}
	w.after(6*time.Second, func() {
		c.machine = w.replicators.Add(ingressID, filepath.Join(w.root, ingressID))
		c.machine.Start(func(ctx context.Context, h *host.Host) func() {
			c.peers = h.Peers
			return func() { <-ctx.Done() }
		})
		c.keepCalling()
	})
	return c
}

func (c *callers) end() {
	if c.machine != nil {
		c.machine.Crash()
	}
}

// keepCalling notes the stretch, and then lets the request take a while until it writes.
func (c *callers) keepCalling() {
	if c.idle || time.Since(c.began) > 3*copiesTroubled {
		return
	}
	r := c.dice("call")
	if stretch := c.dataset().GetStretch(); stretch != 0 && !c.table.InElection() {
		c.forward(stretch, r.upTo(pick(r, time.Millisecond, time.Second, 15*time.Second)))
	}
	pause := 2 * time.Second
	if time.Since(c.began) > copiesTroubled && !c.l.keepsCalling {
		pause = 30 * time.Second
	}
	c.after(r.upTo(pause), c.keepCalling)
}

// forward lets a request write after a delay. With confirm=always, the primary is asked first.
func (c *callers) forward(stretch uint64, delay time.Duration) {
	write := func() { c.write(stretch) }
	if !c.l.always || c.dataset().GetGoesAlone() {
		c.after(delay, write)
		return
	}
	check := confirm.Call{Dataset: c.l.kind, Stretch: stretch, Check: true}
	c.call(c.table.Primary, check, time.Now().Add(time.Second), func(_ confirm.Result, err error) {
		if err != nil {
			c.unsent++
			return
		}
		c.after(delay, write)
	})
}

// call hands a primary's answer to the world's goroutine.
func (c *callers) call(primary string, call confirm.Call, until time.Time, answered func(confirm.Result, error)) {
	c.calls++
	client := c.peers.Connect(pki.Dir{}, primary, nil)
	name := fmt.Sprint("call ", c.calls)
	go func() {
		ctx, cancel := context.WithDeadline(context.Background(), until)
		defer cancel()
		result, err := confirm.Ask(ctx, client, call)
		c.post(&question{who: ingressID, text: name, fate: func(*question) { answered(result, err) }})
	}()
}

func (c *callers) dataset() *registry.Dataset {
	if time.Now().After(c.staleTo) {
		c.table = c.datasetNow(c.l.kind)
	}
	return c.table
}

// write reaches the unit wherever it runs. The program may take a while for its answer.
func (c *callers) write(stretch uint64) {
	for _, m := range c.machines {
		run, next := m.systemd.runs[c.l.main()], state(len(c.l.writes))
		if !m.on || run == nil || run.active != "active" {
			continue
		}
		if m.systemd.writes(c.l.main(), run, false); int(next) < len(c.l.writes) {
			r := c.dice("answer")
			c.after(r.upTo(pick(r, time.Millisecond, time.Millisecond, 12*time.Second)), func() { c.ask(next, stretch, time.Now().Add(answerMax)) })
		}
	}
}

func (c *callers) ask(n state, stretch uint64, until time.Time) {
	primary := c.dataset().GetPrimary()
	if primary == "" || time.Now().After(until) {
		c.refuse(n, stretch, errors.New("it took too long"))
		return
	}
	call := confirm.Call{Dataset: c.l.kind, Stretch: stretch, Waited: answerMax - time.Until(until)}
	c.call(primary, call, until, func(result confirm.Result, err error) {
		switch {
		case err == nil:
			c.say("ingress: write %d is confirmed by %s: %s", n, primary, result)
			c.l.confirmed = append(c.l.confirmed, n)
			c.checkConfirmed(c.l)
			c.checkCopies(n, result)
		case errors.Is(err, confirm.ErrLost):
			c.refuse(n, stretch, err)
		default:
			c.after(time.Second, func() { c.ask(n, stretch, until) })
		}
	})
}

// checkCopies looks for a confirmed write on the disks. The real proxy would also reject
// [confirm.Alone] for confirm=always; here the primary must keep the rule by itself.
func (c *callers) checkCopies(n state, result confirm.Result) {
	if result == confirm.Alone {
		c.alone++
	}
	mayBeAlone := result == confirm.Alone && c.hasConfirmedDeath
	if !c.l.always || c.l.writes[n].accepted || mayBeAlone {
		return
	}
	copies := 0
	for _, m := range c.machines {
		wasReverted := m.lost.After(c.l.writes[n].at)
		if wasReverted || m.storedWrites()[&c.l.writes[n]] {
			copies++
		}
	}
	if copies < 2 {
		c.broken("write %d is confirmed with confirm=always, and is on %d machines", n, copies)
	}
}

func (c *callers) refuse(n state, stretch uint64, why error) {
	c.say("ingress: write %d is not confirmed: %v", n, why)
	c.refused++
	// A planned move fails no answer, unless the table stays behind for too long. The model lets a
	// unit's route end without waiting for its requests.
	switch {
	case !c.l.faultless:
	case c.Excuses(exception.StaleIngress, time.Since(c.staleTo) < answerMax):
	case c.Excuses(exception.EndedRoute, stretch <= c.l.unrouted):
	case c.Excuses(exception.InterruptedPrimary, c.l.interrupted.within(answerMax)):
	default:
		c.broken("write %d is not confirmed, though nothing went wrong: %v", n, why)
	}
}

// checkConfirmed is told whenever a write is confirmed, and whenever writes may have been given up.
func (w *world) checkConfirmed(l *ledger) {
	for _, n := range l.confirmed {
		isLost := len(l.lacks(l.current[l.kind], n)) > 0
		if isLost && !l.writes[n].accepted && len(w.wrong) == 0 {
			w.broken("write %d was confirmed, and is lost", n)
		}
	}
}

// acceptLoss notes that an operator has given up the writes which the volume lacks now.
func (l *ledger) acceptLoss(volume string) {
	for n := range l.writes {
		l.writes[n].accepted = l.writes[n].accepted || len(l.lacks(l.current[volume], state(n))) > 0
	}
}

// confirmedSince counts the confirmed writes that were made after a moment.
func (l *ledger) confirmedSince(at time.Time) int {
	return len(slices.DeleteFunc(slices.Clone(l.confirmed), func(n state) bool { return l.writes[n].at.Before(at) }))
}
