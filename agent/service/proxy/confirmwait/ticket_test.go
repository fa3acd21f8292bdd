package confirmwait

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/volume/replica/confirm"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
)

// world is a set with one route, and primaries that answer when they are told to.
type world struct {
	*testing.T
	set     *Set
	tickets map[string]*Ticket
	leave   map[string]context.CancelFunc

	mu     sync.Mutex
	calls  map[string]chan error // under way, by dataset
	events []string
}

func (w *world) log(event string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events = append(w.events, event)
}

func (w *world) ask(ctx context.Context, d ingress.Dataset, _ confirm.Call) (confirm.Result, error) {
	answer := make(chan error, 1)
	w.mu.Lock()
	w.calls[d.Name] = answer
	w.mu.Unlock()
	w.log(fmt.Sprintf("ask %s@%s/%d", d.Name, d.Primary, d.Stretch))
	select {
	case err := <-answer:
		return "", err
	case <-ctx.Done():
		if ctx.Err() == context.Canceled {
			w.log("cancel " + d.Name)
		}
		return "", ctx.Err()
	}
}

// update takes datasets as NAME@HOLDER/STRETCH, with a ? during an election.
func (w *world) update(epoch uint64, r ingress.Route, datasets []string) {
	for _, text := range datasets {
		parts := strings.FieldsFunc(text, func(c rune) bool { return strings.ContainsRune("@/?", c) })
		stretch, _ := strconv.ParseUint(parts[2], 10, 64)
		r.Datasets = append(r.Datasets, ingress.Dataset{Name: parts[0], Primary: registry.MachineID(parts[1]), Address: parts[1], Stretch: stretch, Electing: strings.HasSuffix(text, "?")})
	}
	r.Path = "/"
	w.set.Update(&ingress.Table{Epoch: epoch, Hosts: []ingress.Host{{Name: "s.test", Routes: []ingress.Route{r}}}})
}

func (w *world) send(name string) {
	if w.tickets[name] == nil {
		w.tickets[name] = w.set.Open()
	}
	if w.tickets[name].Note("s.test") != nil {
		w.log(name + " unsent")
	}
}

func (w *world) wait(name string) {
	if w.tickets[name] == nil {
		w.send(name)
	}
	ctx, cancel := context.WithCancel(w.Context())
	w.leave[name] = cancel
	t := w.tickets[name]
	go func() {
		switch err := t.Wait(ctx, confirm.WaitMax); {
		case err == nil:
			w.log(name + " confirmed")
		case errors.Is(err, confirm.ErrLost):
			w.log(name + " lost")
		case errors.Is(err, ErrTimeout):
			w.log(name + " timeout")
		default:
			w.log(name + " left")
		}
	}()
}

// do carries out a step, and returns what has happened, sorted.
func (w *world) do(step string) string {
	words := strings.Fields(step)
	switch verb, args := words[0], words[1:]; verb {
	case "table":
		w.update(1, ingress.Route{Confirm: true}, args)
	case "opt-out":
		w.update(1, ingress.Route{}, nil)
	case "restore":
		w.update(2, ingress.Route{}, nil)
	case "unreadable":
		w.update(1, ingress.Route{Refused: "it can't be read"}, nil)
	case "send":
		w.send(args[0])
	case "wait":
		w.wait(args[0])
	case "leave":
		w.leave[args[0]]()
	case "after":
		d, _ := time.ParseDuration(args[0])
		<-time.After(d)
	default:
		w.mu.Lock()
		w.calls[args[0]] <- map[string]error{"ok": nil, "gone": confirm.ErrLost, "error": errors.New("busy")}[verb]
		w.mu.Unlock()
	}
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	events := slices.Sorted(slices.Values(w.events))
	w.events = nil
	return strings.Join(events, ", ")
}

// Each step is followed by all that it causes.
func TestWaits(t *testing.T) {
	const (
		one     = "table db@m1/1; "
		waiting = one + "wait a: ask db@m1/1; "
		two     = "table db@m1/1 up@m2/5; wait a: ask db@m1/1, ask up@m2/5; "
	)
	for name, script := range map[string]string{
		"nothing is asked before the answer": one + "send a; after 1m",
		"one call confirms":                  waiting + "ok db: a confirmed",
		"later answers share the next call":  waiting + "wait b; wait c; ok db: a confirmed, ask db@m1/1; ok db: b confirmed, c confirmed",
		"a second wait needs a second call":  waiting + "ok db: a confirmed; wait a: ask db@m1/1; ok db: a confirmed",
		"a call without tickets serves none": waiting + "leave a: a left; wait b; ok db: ask db@m1/1; ok db: b confirmed",

		"datasets are asked in parallel":       two + "ok up; ok db: a confirmed",
		"one lost dataset ends the wait":       two + "gone up: a lost",
		"what is confirmed stays so":           two + "ok db; table db@m3/2 up@m2/5; ok up: a confirmed; wait a: a lost",
		"a table repeats no confirmed dataset": two + "ok db; table db@m1/1 up@m2/5; ok up: a confirmed",

		"an error is followed by a pause":   waiting + "error db; wait b; after 99ms; after 1ms: ask db@m1/1; ok db: a confirmed, b confirmed",
		"a new primary ends the pause":      waiting + "error db; table db@m2/1: ask db@m2/1; ok db: a confirmed",
		"a hand-over cancels the call":      waiting + "table db@m2/1: ask db@m2/1, cancel db; ok db: a confirmed",
		"a hand-over before the answer":     one + "send a; table db@m2/1; wait a: ask db@m2/1",
		"nobody is asked in an election":    waiting + "table db@m1/1?: cancel db; after 5s; table db@m1/1: ask db@m1/1; ok db: a confirmed",
		"the holder says that it is lost":   waiting + "wait b; gone db: a lost, b lost; after 1s",
		"the stretch changes during a wait": waiting + "table db@m2/2: a lost, cancel db; wait b: ask db@m2/2; ok db: b confirmed",
		"it changes before the answer":      one + "send a; table db@m1/2; wait a: a lost",
		"it changes, and changes back":      one + "send a; table db@m1/2; table db@m1/1; wait a: a lost",
		"it becomes unknown":                waiting + "table db@m1/0: a lost, cancel db",
		"another attempt notes it anew":     one + "send a; table db@m2/2; send a; wait a: ask db@m2/2; ok db: a confirmed",
		"the wait ends":                     waiting + "table db@m1/1?: cancel db; after 29s; after 1s: a timeout",

		"no dataset":      "table; send a: a unsent",
		"no stretch":      "table db@m1/1 up@m2/0; send a: a unsent",
		"an election":     "table db@m1/1?; send a: a unsent",
		"no such route":   "opt-out; send a: a unsent",
		"a dataset comes": waiting + "table db@m1/1 up@m2/5: ask up@m2/5; ok db; ok up: a confirmed",
		"it comes without a stretch": one + "send a; table db@m1/1 up@m2/0; wait a: ask db@m1/1; ok db; " +
			"table db@m1/1 up@m2/1: ask up@m2/1; ok up: a confirmed",
		"it comes, and is lost": one + "send a; table db@m1/1 up@m2/5; table db@m1/1 up@m3/6; wait a: a lost",
		"a dataset goes":        one + "send a; table; wait a: ask db@m1/1; ok db: a confirmed",

		"the option is taken out":     waiting + "opt-out: a confirmed",
		"that does not undo a loss":   one + "send a; table db@m2/2; opt-out; wait a: a lost",
		"a restore takes it out":      waiting + "restore; opt-out; gone db: a lost",
		"its unit becomes unreadable": waiting + "unreadable; gone db: a lost",
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { play(t, script) }) })
	}
}

func play(t *testing.T, script string) {
	w := &world{T: t, tickets: map[string]*Ticket{}, leave: map[string]context.CancelFunc{}, calls: map[string]chan error{}}
	w.set = NewSet(w.ask)
	for line := range strings.SplitSeq(script, "; ") {
		step, want, _ := strings.Cut(line, ": ")
		if got := w.do(step); got != want {
			t.Errorf("%s: got %q, want %q", step, got, want)
			break
		}
	}
	w.do("after 2m")
	for _, ticket := range w.tickets {
		ticket.Close()
	}
	if len(w.set.queues)+len(w.set.tickets) > 0 {
		t.Errorf("left behind: %v, %v", w.set.queues, w.set.tickets)
	}
}
