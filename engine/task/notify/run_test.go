package notify

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/delivery"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// world is a cluster with the receivers a and b. a is always up.
type world struct {
	t      *testing.T
	store  *mem.Store
	resign func()

	mu       sync.Mutex
	problems []attention.Problem
	b        string // down, hangs, or empty
	attempts int    // at b
	got      map[string][]delivery.Message
}

func (w *world) put(key string, m registry.Message) {
	if _, err := w.store.Commit(w.t.Context(), nil, []registry.Op{{Key: key, Value: registry.Encode(m)}}); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) send(ctx context.Context, name string, _ *registry.Receiver, m delivery.Message) error {
	w.mu.Lock()
	state := w.b
	if name != "b" || state == "" {
		w.got[name], state = append(w.got[name], m), ""
	} else {
		w.attempts++
	}
	w.mu.Unlock()
	if state == "hangs" {
		backoff.Sleep(ctx, time.Hour)
	}
	if state != "" {
		return errors.New(state)
	}
	return nil
}

func (w *world) elect() {
	w.resign()
	ctx, cancel := context.WithCancel(w.t.Context())
	log := slog.New(slog.DiscardHandler)
	copied := registry.NewCache(w.store, []registry.Range{registry.Everything()}, log)
	var running sync.WaitGroup
	running.Go(func() { _ = copied.Run(ctx) })
	running.Go(func() {
		Run(ctx, Config{Cache: copied, Store: w.store, Leader: registry.Precondition{Key: registry.LeaderKey}, Send: w.send,
			Log: log,
			Find: func(context.Context) ([]attention.Problem, error) {
				w.mu.Lock()
				defer w.mu.Unlock()
				found := slices.Clone(w.problems)
				for i, p := range found {
					found[i] = p.Marked(monitorcalls.ReadAcknowledgements(copied.View()))
				}
				return found, nil
			}})
	})
	w.resign = func() { cancel(); running.Wait() }
}

// problemsOf reads words such as m1=dead, m1=disk85, web=failed, web=looping, many=50 and unknown.
func problemsOf(words []string, now time.Time) (all []attention.Problem) {
	var machines []api.Machine
	var units []api.Unit
	for _, word := range words {
		name, state, _ := strings.Cut(word, "=")
		m, n := api.Machine{ID: registry.MachineID(name), Hostname: name, State: state}, 0
		s := api.UnitState{Hostname: "m1", Active: state, Result: "exit-code", ExitStatus: int32(now.Unix()%100 + 1)}
		switch {
		case name == "unknown":
			all = append(all, attention.Problem{About: "routes", Subject: "unknown", Unknown: true})
		case name == "many":
			fmt.Sscan(state, &n)
			for i := range n {
				all = append(all, attention.Problem{About: fmt.Sprint("u", i), What: strings.Repeat("é\n", 300), Unit: "u", Subject: fmt.Sprint(i), Bad: true})
			}
		case name[0] == 'm':
			if _, err := fmt.Sscanf(state, "disk%d", &m.DiskPercent); err == nil {
				m.State = api.StateAlive
			} else if failed, ok := strings.CutPrefix(state, "reboot"); ok {
				m.State, m.Reboot = api.StateDead, &api.Reboot{Phase: api.RebootDown, Failed: failed}
			}
			machines = append(machines, m)
		default:
			if state == "looping" {
				s.Sub = "auto-restart"
			} else if state == "pulling" {
				s.Reason = "pulling web"
				s.ReasonKind = registry.KindPull
			} else if state == "starting" {
				s.Active, s.Health = "active", state
			}
			u := api.Unit{Name: "web.service", States: []api.UnitState{s}}
			if name == "rolledBack" {
				u.Rollout = &api.Rollout{Failed: "it ended"}
			}
			units = append(units, u)
		}
	}
	return slices.Concat(all, attention.List(machines, units, now), attention.Undecided(units))
}

// play runs steps: a duration with the problems during it, "elect", "mute" with a time for b, or "b" with its state.
func play(t *testing.T, steps string) *world {
	w := &world{t: t, store: mem.New(mem.Options{}), resign: func() {}, got: map[string][]delivery.Message{}}
	w.put(registry.ReceiverKey("a"), &registry.Receiver{})
	w.put(registry.ReceiverKey("b"), &registry.Receiver{})
	w.put(registry.ReceiverKey("pings"), &registry.Receiver{Heartbeat: true})
	w.elect()
	defer func() { w.resign() }()
	for step := range strings.SplitSeq(steps, ";") {
		words := strings.Fields(step)
		if words[0] == "elect" {
			w.elect()
			continue
		}
		if words[0] == "acknowledge" {
			p := w.problems[0].Marked(monitorcalls.Acknowledgements{})
			a := &registry.Acknowledgement{Code: string(p.Code), Subject: p.Subject, Machine: string(p.Machine), Bad: p.Bad}
			if len(words) > 1 { // as in 0.5, whose IDs had the text
				a.Code = ""
				p.ID = monitorcalls.NewAcknowledgementID(p.What)
			}
			w.put(p.ID.Key(), a)
			continue
		}
		if words[0] == "floor" {
			w.put(registry.MinVersionKey, &registry.MinVersion{Release: uint32(version.Current)})
			continue
		}
		if words[0] == "mute" {
			lasts, _ := time.ParseDuration(words[1])
			w.put(registry.ReceiverKey("b"), &registry.Receiver{MutedUntilUnixMs: time.Now().Add(lasts).UnixMilli()})
			continue
		}
		lasts, _ := time.ParseDuration(words[0])
		w.mu.Lock()
		if words[0] == "b" {
			w.b = strings.Join(words[1:], "")
		} else {
			w.problems = problemsOf(words[1:], time.Now())
		}
		w.mu.Unlock()
		w.put(registry.ClusterKey, &registry.Cluster{})
		time.Sleep(lasts)
		synctest.Wait()
	}
	return w
}

func (w *world) told(name string) string {
	var all []string
	for _, m := range w.got[name] {
		all = append(all, fmt.Sprintf("+%d-%d", m.New, m.Over))
		if len(m.Text) > textBytesMax || strings.Count(m.Text, "\n") > 3*listedMax+4 {
			w.t.Errorf("a message is too long:\n%s", m.Text)
		}
	}
	return strings.Join(all, " ")
}

func TestRun(t *testing.T) {
	for _, row := range []struct{ name, steps, a, b string }{
		{name: "one message, and one when it is over", steps: "1h web=failed; 1h", a: "+1-0 +0-1"},
		{name: "an acknowledged problem is none", steps: "5s m1=dead; acknowledge; 1h m1=dead; elect; 1h m1=dead"},
		{name: "nor is it over", steps: "1m m1=dead; acknowledge; 1h m1=dead", a: "+1-0"},
		{name: "its return is news", steps: "5s m1=dead; acknowledge; 1m m1=dead; 45s; 1m m1=dead", a: "+1-0"},
		{name: "it outlasts a reboot", steps: "5s m1=disk85; acknowledge; 5m m1=reboot; 1h m1=disk85"},
		{name: "it gets worse", steps: "5s m1=disk85; acknowledge; 5m m1=disk85; 5m m1=disk96", a: "+1-0"},
		{name: "a short outage is none", steps: "8s m1=dead; 2m; 50s m1=away; 2m"},
		{name: "an ordered reboot is none", steps: "10m m1=reboot; 1m"},
		{name: "a reboot that fails is one", steps: "15m m1=reboot; 1m m1=rebootTooLong", a: "+1-0"},
		{name: "another cause is no news", steps: "61s web=failed; 61s web=failed; 2m web=failed m1=disk80; 2m web=failed m1=disk85", a: "+1-0 +1-0"},
		{name: "a disk gets worse", steps: "2m m1=disk80; 2m m1=disk95", a: "+1-0 +1-0"},
		{name: "a death with 50 units is one message", steps: "30s m1=suspect; 5s m1=dead; 5s m1=dead many=20; 5m m1=dead many=50; 5s many=50; 5s many=9; 5m", a: "+51-0 +0-51"},
		{name: "a unit flaps", steps: strings.Repeat("20s web=failed; 20s web=looping; 20s;", 20) + "1m", a: "+1-0 +0-1"},
		{name: "a job fails in each run, and then succeeds", steps: strings.Repeat("5m web=activating; 5m web=failed;", 3) + "5m web=activating; 1m web=inactive", a: "+1-0 +0-1"},
		{name: "a unit that starts again is not well yet", steps: "1m web=failed; 5m web=starting; elect; 5m web=starting", a: "+1-0"},
		{name: "a unit that is not heard from is not well", steps: "1m web=failed; 5m web=unknown", a: "+1-0"},
		{name: "one of two ends, and returns", steps: "1m m1=dead m2=dead; 1m m1=dead; 1m m1=dead m2=dead", a: "+2-0 +0-1 +1-0"},
		{name: "a new leader repeats nothing", steps: "1m m1=dead; elect; 40s m1=suspect; 5m m1=dead", a: "+1-0"},
		{name: "a new leader loses nothing", steps: "5s m1=dead; elect; 1m m1=dead; elect; 1m", a: "+1-0 +0-1"},
		{name: "what is not known is not over", steps: "1m web=failed; 50s unknown; 1m web=failed", a: "+1-0"},
		{name: "a receiver that hangs delays no other", steps: "b hangs; 1m m1=dead; 1m", a: "+1-0 +0-1", b: " "},
		{name: "a receiver is back", steps: "b down; 1h m1=dead; b; 6m m1=dead; 1m", a: "+1-0 +0-1"},
		{name: "it learns what it has missed", steps: "b down; 1m m1=dead; 1m; elect; b; 1m", a: "+1-0 +0-1", b: "+0-1"},
		{name: "also what came and went between two attempts", steps: "b down; 11m m1=dead; 1m m1=dead m2=dead; 1m m1=dead; b; 6m m1=dead", a: "+1-0 +1-0 +0-1", b: "+1-1"},
		{name: "a pull is no failure", steps: "4m web=pulling; 1m; 4m web=pulling m1=dead", a: "+1-0"},
		{name: "one that doesn't end is told", steps: "7m web=pulling; 1m", a: "+1-0 +0-1"},
		{name: "also after an earlier rollback", steps: "5m rolledBack=active; 7m rolledBack=pulling", a: "+1-0 +1-0"},
		{name: "a brief warning doesn't join a failure", steps: "30s m1=dead m2=disk80; 5m m1=dead", a: "+1-0"},
		{name: "one that lasts follows it", steps: "5m m1=dead m2=disk80", a: "+1-0 +1-0"},
		{name: "a mute outlasts the leader", steps: "mute 1h; 5m m1=dead; elect; 5m m1=dead", a: "+1-0", b: " "},
		{name: "after a mute, only what still stands", steps: "mute 10m; 5m m1=dead m2=dead; 20m m1=dead", a: "+2-0 +0-1", b: "+1-0"},
		{name: "also if it was told before", steps: "1m m1=dead; mute 1h; 5m m1=dead; mute 0s; 5m m1=dead", a: "+1-0", b: "+1-0 +1-0"},
		{name: "an end during a mute is told after it", steps: "1m m1=dead; mute 10m; 11m", a: "+1-0 +0-1"},
		{name: "an acknowledgement of 0.5 holds", steps: "1s m1=disk80; acknowledge 0.5; 5m m1=disk80; floor; 5m m1=disk85"},
		{name: "until its problem changes", steps: "1s m1=disk80; acknowledge 0.5; floor; 1m m1=disk80; 5m m1=disk95", a: "+1-0"},
		{name: "or ends", steps: "1s m1=disk80; acknowledge 0.5; 1m m1=disk80; 2m; 5m m1=disk80", a: "+1-0"},
		{name: "a full record has room for a death", steps: "2m many=5000; 1m many=5000 m1=dead; 1m", a: "+1001-0 +1-0 +0-1002"},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := play(t, row.steps)
				if row.b == "" {
					row.b = row.a
				}
				if a, b := w.told("a"), w.told("b"); a != row.a || b != strings.TrimSpace(row.b) {
					t.Errorf("a got %q, want %q; b got %q, want %q", a, row.a, b, row.b)
				}
				if w.attempts > 20 {
					t.Errorf("%d attempts at a receiver that is down", w.attempts)
				}
			})
		})
	}
}

func TestReceiverThatIsOwedNothingIsNotFailing(t *testing.T) {
	for steps, want := range map[string]string{"1m m1=dead; b down; 1m": "down", "1m m1=dead; b down; 1m; 1m m1=dead": ""} {
		synctest.Test(t, func(t *testing.T) {
			found, err := play(t, steps).store.Range(t.Context(), registry.Single(registry.NotifiedKey("b")))
			if err != nil {
				t.Fatal(err)
			}
			if state, err := registry.Decode[registry.Notified](found.Records[0]); err != nil || state.Failure != want {
				t.Errorf("%s: %v, %v", steps, state, err)
			}
		})
	}
}

func TestHeartbeatWritesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := play(t, "9m45s")
		records, err := w.store.Range(t.Context(), registry.Prefix(registry.NotifiedPrefix))
		if pings := len(w.got["pings"]); err != nil || len(records.Records) != 0 || pings != 10 {
			t.Errorf("%d pings, want 10; and the records %v, %v", pings, records.Records, err)
		}
	})
}

func TestUsersTextStaysOneLine(t *testing.T) {
	m := news{fresh: []finding{{Problem: attention.Problem{About: "é\r\nBcc: <x>", What: "a\x1b[0m\u202eb\xff", Next: "fix\nit"}}}}.message("0123456789")
	const want = "clusterd: ___Bcc: _x_ needs attention|é  Bcc: <x> a [0m b\ufffd\n  fix it\n\nOpen problems in cluster 01234567: 0"
	if got := m.Title + "|" + m.Text; got != want {
		t.Errorf("got %q\nwant %q", got, want)
	}
}
