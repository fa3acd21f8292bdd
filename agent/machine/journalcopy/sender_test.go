package journalcopy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/unit"
)

type logged struct {
	unit, event, message string
	time                 time.Time
}

// world is machine a with its journal, and the stores of the machines b and c.
type world struct {
	*testing.T
	mu        sync.Mutex // the test holds it, except while it waits
	journal   []logged
	units     []unit.Name
	stores    map[registry.MachineID]*Store
	boots     map[registry.MachineID]string
	refuses   map[registry.MachineID]error
	noControl error
	log       strings.Builder

	runs, read, sent int // of journalctl; entries
}

func inWorld(t *testing.T, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, units: []unit.Name{"web.service", "db.service"}, refuses: map[registry.MachineID]error{},
			stores: map[registry.MachineID]*Store{"b": newStore(t), "c": newStore(t)}, boots: map[registry.MachineID]string{"b": "1", "c": "1"}}
		s := Sender{Config: Config{Hostname: "alpha", Journal: w.entries, Send: w.send, Log: slog.New(slog.NewTextHandler(w, nil)),
			Stamp:   func() string { defer w.lock()(); return fmt.Sprint(len(w.journal)) },
			Units:   func() []unit.Name { defer w.lock()(); return w.units },
			Control: func() bool { return false },
			Alone:   func() bool { defer w.lock()(); return len(w.boots) == 0 },
			Boot:    func(m registry.MachineID) string { defer w.lock()(); return w.boots[m] },
			LogHosts: func(context.Context) (monitorcalls.LogHosts, error) {
				defer w.lock()()
				if w.noControl != nil {
					return monitorcalls.LogHosts{}, w.noControl
				}
				return monitorcalls.LogHosts{LogHosts: []monitorcalls.LogHost{{Machine: "b"}, {Machine: "c"}}}, nil
			},
		}}
		defer w.lock()()
		go s.Run(t.Context())
		test(w)
	})
}

func (w *world) lock() (unlock func()) { w.mu.Lock(); return w.mu.Unlock }

func (w *world) Write(text []byte) (int, error) { defer w.lock()(); return w.log.Write(text) }

func (w *world) wait(d time.Duration) {
	w.mu.Unlock()
	time.Sleep(d)
	synctest.Wait()
	w.mu.Lock()
}

func (w *world) send(
	_ context.Context, k monitorcalls.LogHost, b monitorcalls.JournalBatch,
) (monitorcalls.JournalReceipt, error) {
	defer w.lock()()
	if err := w.refuses[k.Machine]; err != nil {
		return monitorcalls.JournalReceipt{}, err
	}
	for _, lines := range b.Entries {
		w.sent += len(lines)
	}
	return w.stores[k.Machine].Keep(monitorcalls.StoredJournal{Machine: "a", Hostname: b.Hostname}, b.Entries)
}

// entries answers as journalctl does. An entry's cursor is its number.
func (w *world) entries(_ context.Context, r api.JournalRequest, out io.Writer) error {
	defer w.lock()()
	w.runs++
	after, _ := strconv.Atoi(r.After[""])
	since, _ := strconv.ParseFloat(strings.TrimPrefix(r.Since, "@"), 64)
	var found []int
	for i, e := range w.journal {
		ofUnit := r.Units == nil || slices.Contains(r.Units, e.unit)
		ofKind := r.Fields == nil || slices.Contains(r.Fields[0], "CLUSTERD_EVENT="+e.event)
		if i >= after && e.time.Unix() >= int64(since) && ofUnit && ofKind {
			found = append(found, i)
		}
	}
	if r.Lines >= 0 {
		found = found[max(0, len(found)-r.Lines):]
	}
	if r.Reverse {
		slices.Reverse(found)
	}
	for _, i := range found {
		w.read++
		if _, err := fmt.Fprintln(out, w.journal[i].line(i+1)); err != nil {
			return err
		}
	}
	return nil
}

func (e logged) line(cursor int) string {
	return fmt.Sprintf(`{"__CURSOR":"%d","__REALTIME_TIMESTAMP":"%d","_SYSTEMD_UNIT":%q,"CLUSTERD_EVENT":%q,"MESSAGE":%q}`, cursor, e.time.UnixMicro(), e.unit, e.event, e.message)
}

// writes logs the numbers from first to last.
func (w *world) writes(name, event string, first, last int) {
	for n := first; n <= last; n++ {
		w.journal = append(w.journal, logged{name, event, strconv.Itoa(n), time.Now()})
	}
}

// summary has the messages of a stream, which are numbers, as ranges.
func summary(t *testing.T, s *Store, m registry.MachineID, stream monitorcalls.JournalStream) string {
	lines, err := s.Lines(m, stream)
	if err != nil {
		t.Fatal(err)
	}
	var ranges []string
	first, last := 0, -2
	for _, line := range slices.Backward(lines) {
		var e struct {
			N int `json:"MESSAGE,string"`
		}
		if err := json.Unmarshal(line, &e); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		if e.N != last+1 {
			first, ranges = e.N, append(ranges, "")
		}
		last, ranges[len(ranges)-1] = e.N, fmt.Sprint(first, "-", e.N)
	}
	return strings.Join(ranges, " ")
}

func (w *world) has(logHost registry.MachineID, stream monitorcalls.JournalStream, want string) {
	w.Helper()
	if got := summary(w.T, w.stores[logHost], "a", stream); got != want {
		w.Errorf("%s has of %s: %q, want %q", logHost, stream, got, want)
	}
}

const promised = 10 * time.Second

func TestEarlierAndNewLinesAreCopiedAndThenNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		w.writes("web.service", "", 1, 300)
		w.writes("clusterd.service", registry.EventChange, 1, 2)
		w.writes("clusterd.service", registry.EventMoved, 3, 300)
		w.wait(promised)
		w.writes("web.service", registry.EventChange, 301, 302)
		w.writes("clusterd.service", registry.EventChange, 301, 301)
		w.writes("ssh.service", "", 1, 2)
		w.wait(promised)
		w.has("b", "web.service", "103-302")
		w.has("b", monitorcalls.AuditStream, "1-2 301-301")
		w.has("b", monitorcalls.EventStream, "3-300")
		w.has("b", monitorcalls.DaemonStream, "102-301")
		w.has("b", "ssh.service", "")
		w.has("c", "web.service", "")
		w.runs, w.sent = 0, 0
		if w.wait(time.Hour); w.runs+w.sent+w.log.Len() > 0 {
			t.Errorf("an idle hour: %d programs, %d lines sent, logged %q", w.runs, w.sent, &w.log)
		}
	})
}

func TestAChattyUnitHidesNoOtherAndIsNotReadWhole(t *testing.T) {
	inWorld(t, func(w *world) {
		w.wait(promised)
		w.writes("web.service", "", 1, 10_000)
		w.writes("db.service", "", 1, 1)
		w.writes("clusterd.service", registry.EventChange, 1, 1)
		w.writes("web.service", "", 10_001, 20_000)
		w.wait(promised)
		w.has("b", "web.service", "19801-20000")
		w.has("b", "db.service", "1-1")
		w.has("b", monitorcalls.AuditStream, "1-1")
		if w.read > 1100 || w.sent > 203 {
			t.Errorf("%d entries were read, and %d sent", w.read, w.sent)
		}
	})
}

func TestUnitsComeAndGo(t *testing.T) {
	inWorld(t, func(w *world) {
		w.wait(promised)
		w.writes("web.service", "", 1, 2)
		w.units = nil
		for i := range 200 {
			w.units = append(w.units, unit.Name(fmt.Sprintf("job@%d.service", i)))
			w.writes(string(w.units[i]), "", 1, 1)
		}
		w.wait(promised)
		w.has("b", "web.service", "1-2")
		for _, name := range w.units {
			w.has("b", monitorcalls.JournalStream(name), "1-1")
		}
	})
}

func TestTheCopyOutlivesItsLogHost(t *testing.T) {
	dies := func(w *world) { w.boots["b"], w.refuses["b"] = "", registry.ErrNoAnswer }
	for name, c := range map[string]struct {
		fault   func(w *world)
		logHost registry.MachineID
		want    string
	}{
		"it dies while nothing is logged":   {dies, "c", "1-5"},
		"it dies with the control machines": {func(w *world) { dies(w); w.noControl = registry.ErrNoAnswer }, "c", "1-5"},
		"a power cut empties its files":     {func(w *world) { w.boots["b"], w.stores["b"] = "2", newStore(w.T) }, "b", "1-5"},
		"it joins again, unnoticed":         {func(w *world) { w.stores["b"] = newStore(w.T); w.writes("db.service", "", 6, 6) }, "b", "1-6"},
		"its disk is full":                  {func(w *world) { w.stores["b"].freeMin = 1 << 62; w.writes("db.service", "", 6, 6) }, "c", "1-6"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.writes("db.service", "", 1, 5)
				w.wait(promised)
				c.fault(w)
				w.wait(promised)
				w.has(c.logHost, "db.service", c.want)
			})
		})
	}
}

func TestWithoutALogHostThereIsOneWarning(t *testing.T) {
	inWorld(t, func(w *world) {
		w.refuses["b"], w.refuses["c"] = api.NotFound("no such path"), errors.New("refused")
		w.writes("db.service", "", 1, 5)
		w.wait(time.Hour)
		if log := w.log.String(); strings.Count(log, "WARN") != 1 || !strings.Contains(log, "machine c: refused") || w.runs > 0 {
			t.Errorf("%d programs were run; logged: %s", w.runs, log)
		}
		delete(w.refuses, "c")
		w.wait(retryMax + period)
		w.has("c", "db.service", "1-5")
		delete(w.refuses, "b") // readers look there first
		w.wait(reviewEach + period)
		w.has("b", "db.service", "1-5")
	})
}

func TestASingleMachineWaitsForASecond(t *testing.T) {
	inWorld(t, func(w *world) {
		clear(w.boots)
		w.writes("db.service", "", 1, 5)
		if w.wait(time.Hour); w.runs+w.log.Len() > 0 {
			t.Errorf("%d programs were run; logged: %s", w.runs, &w.log)
		}
		w.boots["b"] = "1"
		w.wait(promised)
		w.has("b", "db.service", "1-5")
	})
}
