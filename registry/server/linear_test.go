package server

import (
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit"
)

// forgetful is a registry that loses some answers, whether or not it did what it was
// asked, and that reports changes late.
type forgetful struct{ registry.Store }

func (f forgetful) Commit(
	ctx context.Context, preconditions []registry.Precondition, ops []registry.Op,
) (registry.Revision, error) {
	lost := rand.N(60)
	if lost == 0 {
		return 0, registry.ErrNoAnswer
	}
	at, err := f.Store.Commit(ctx, preconditions, ops)
	if lost == 1 {
		return 0, registry.ErrNoAnswer
	}
	return at, err
}

func (f forgetful) Watch(ctx context.Context, r registry.Range, after registry.Revision) <-chan registry.Changes {
	late := make(chan registry.Changes)
	go func() {
		defer close(late)
		for c := range f.Store.Watch(ctx, r, after) {
			<-time.After(rand.N(3 * time.Millisecond))
			select {
			case late <- c:
			case <-ctx.Done():
			}
		}
	}()
	return late
}

// order is what an operator does to a unit.
type order struct {
	verb string // read, submit, replace, start or stop
	file unit.Hash
}

// unitState is what operators see of a unit; the zero one: there is none.
type unitState struct {
	file       unit.Hash
	target     string
	generation uint64
}

// outcome is the result of an order: done, or why not.
type outcome struct {
	how  string
	unit unitState
}

const (
	done     = "done"
	unknown  = "no such unit"
	conflict = "it has another file"
	noAnswer = "no answer" // it may be done, now or later
)

// on returns the unit after an order.
func (o order) on(v unitState) (unitState, string) {
	known, brings := v.generation > 0, o.verb == "submit" || o.verb == "replace"
	switch {
	case !known && brings:
		return unitState{o.file, api.TargetInactive, 1}, done
	case !known:
		return v, unknown
	case o.verb == "submit" && o.file != v.file:
		return v, conflict
	case o.verb == "read", brings && o.file == v.file, o.verb == "stop" && v.target == api.TargetInactive:
		return v, done
	case brings:
		return unitState{o.file, v.target, v.generation + 1}, done
	case o.verb == "start":
		return unitState{v.file, api.TargetLaunched, v.generation + 1}, done
	}
	return unitState{v.file, api.TargetInactive, v.generation + 1}, done
}

// oneByOne is a cluster that does one thing after the other.
var oneByOne = porcupine.Model{
	Init: func() any { return unitState{} },
	Step: func(state, input, output any) (bool, any) {
		next, how := input.(order).on(state.(unitState))
		got := output.(outcome)
		return got.how == noAnswer || got == outcome{how, next} || how != done && got.how == how, next
	},
}

// give makes a client carry out an order. An answer that says it is old counts as no answer.
func (o order) give(ctx context.Context, client *api.Client, name unit.Name, files map[unit.Hash][]byte) outcome {
	var u api.Unit
	var err error
	if o.verb == "read" {
		u, err = client.Unit(ctx, name)
	} else {
		change := api.Change{Name: name, File: o.file, Replace: o.verb == "replace", Existing: o.file == ""}
		switch o.verb {
		case "start":
			change.Target = api.TargetLaunched
		case "stop":
			change.Target = api.TargetInactive
		}
		var applied api.Applied
		if applied, err = client.Apply(ctx, api.Apply{Files: files, Changes: []api.Change{change}}); err == nil {
			u = applied.Units[0]
		}
	}
	switch {
	case err == nil && u.Stale == 0:
		return outcome{done, unitState{u.Hash, u.Target, u.Generation}}
	case err == nil, api.ExitCode(err) == api.ExitNoAnswer:
		return outcome{how: noAnswer}
	case api.ExitCode(err) == api.ExitUnknown:
		return outcome{how: unknown}
	case api.ProblemOf(err).Status == http.StatusConflict:
		return outcome{how: conflict}
	}
	return outcome{how: err.Error()}
}

// TestHistoriesAreLinearizable lets operators change the same units at two control
// machines, while the registry changes its leader again and again and answers are lost.
// What each of them is told has to be what a single machine that does one thing after the
// other could have said.
func TestHistoriesAreLinearizable(t *testing.T) {
	t.Parallel() // it waits for a while
	r := newRig(t)
	clients := []*api.Client{r.client, r.secondControl()}
	r.control.Store = forgetful{r.store}
	files := map[unit.Hash][]byte{}
	for i := range 3 {
		text := fmt.Appendf([]byte(web), "# %d\n", i)
		files[unit.HashOf(text)] = text
	}
	hashes := slices.Collect(maps.Keys(files))
	var mu sync.Mutex
	histories := map[unit.Name][]porcupine.Operation{}
	began := time.Now()
	var operators sync.WaitGroup
	for id := range 8 {
		operators.Go(func() {
			for range 60 {
				name := unit.Name(fmt.Sprintf("u%d.service", rand.N(5)))
				o := order{verb: []string{"read", "read", "submit", "replace", "start", "stop"}[rand.N(6)]}
				if o.verb == "submit" || o.verb == "replace" {
					o.file = hashes[rand.N(len(hashes))]
				}
				op := porcupine.Operation{ClientId: id, Input: o, Call: int64(time.Since(began))}
				got := o.give(r.ctx, clients[id%2], name, files)
				op.Output, op.Return = got, int64(time.Since(began))
				if got.how == noAnswer && o.verb == "read" {
					continue
				}
				if got.how == noAnswer {
					op.Return = math.MaxInt64
				}
				mu.Lock()
				histories[name] = append(histories[name], op)
				mu.Unlock()
			}
		})
	}
	over := make(chan struct{})
	go func() { operators.Wait(); close(over) }()
	for changing := true; changing; {
		r.store.Cut()
		<-time.After(20 * time.Millisecond)
		r.store.Heal()
		select {
		case <-over:
			changing = false
		case <-time.After(100 * time.Millisecond):
		}
	}
	for name, history := range histories {
		if result := porcupine.CheckOperationsTimeout(oneByOne, history, time.Minute); result != porcupine.Ok {
			t.Errorf("%s: %s; what was done, and what came of it:\n%s", name, result, inWords(history))
		}
	}
}

// inWords returns a history for people.
func inWords(history []porcupine.Operation) string {
	slices.SortFunc(history, func(a, b porcupine.Operation) int { return int(a.Call - b.Call) })
	var lines strings.Builder
	for _, op := range history {
		o, got := op.Input.(order), op.Output.(outcome)
		fmt.Fprintf(&lines, "%8v to %8v  operator %d: %s %s: %s %s %s %d\n", time.Duration(op.Call).Round(time.Microsecond), time.Duration(op.Return).Round(time.Microsecond),
			op.ClientId, o.verb, o.file.Short(), got.how, got.unit.file.Short(), got.unit.target, got.unit.generation)
	}
	return lines.String()
}

// secondControl adds a control machine B, whose copy of the registry is a little behind.
func (r *rig) secondControl() *api.Client {
	r.t.Helper()
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(r.ctx)
	r.t.Cleanup(func() { cancel(); running.Wait() })
	credentials := r.credentials(pki.Control, string(machineB))
	server, socket, tcp := serve(r.t, ctx, &running, Config{
		Version: "test", Cluster: testCluster, Machine: machineB, Credentials: credentials, Local: fakeLocal{"B"}, Peers: NewPeers(credentials),
	})
	store := forgetful{r.store}
	control := &Control{
		Store: store, Cache: registry.NewCache(store, CacheRanges(), server.Log), Authority: r.authority,
		PeerAuthority: r.control.PeerAuthority, GossipKey: r.control.GossipKey, wait: r.control.wait,
	}
	must(r.t, server.SetControl(control))
	running.Go(func() { _ = control.Cache.Run(ctx) })
	running.Go(func() { server.Run(ctx) })
	r.machine(machineB, "beta", tcp)
	r.alive(machineB)
	return r.dial(socket, nil)
}
