package agent

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// TestLedgerCutAnywhere: whatever of the file a killed clusterd has written, the
// next one knows each entry as it was before or after a change.
func TestLedgerCutAnywhere(t *testing.T) {
	dir := t.TempDir()
	l, err := openLedger(dir)
	must(t, err)
	var states []map[unit.Name]entry // after each change
	note := func(err error) {
		must(t, err)
		states = append(states, maps.Clone(l.entries))
	}
	note(nil)
	note(l.put(entry{Unit: "a.service", File: "1"}))
	note(l.put(entry{Unit: "b.service", File: "2", Reason: "exit-code 3"}))
	note(l.put(entry{Unit: "a.service", File: "1", Done: 7}))
	note(l.remove("a.service", 0))
	note(l.put(entry{Unit: "c.service"}))
	text, err := os.ReadFile(l.path())
	must(t, err)
	for n := range len(text) + 1 {
		cut := t.TempDir()
		must(t, os.WriteFile(filepath.Join(cut, "ledger"), text[:n], 0o644))
		again, err := openLedger(cut)
		must(t, err)
		whole := bytes.Count(text[:n], []byte("\n"))
		atEnd := n == len(text) || text[n] == '\n' // the line is whole except for its end
		if want := states[whole]; !reflect.DeepEqual(again.entries, want) && !(atEnd && reflect.DeepEqual(again.entries, states[min(whole+1, len(states)-1)])) {
			t.Fatalf("cut after %d bytes: %v, want %v", n, again.entries, want)
		}
		must(t, again.put(entry{Unit: "d.service"}))
		third, err := openLedger(cut)
		must(t, err)
		if !reflect.DeepEqual(third.entries, again.entries) {
			t.Fatalf("cut after %d bytes, one more change: %v, want %v", n, third.entries, again.entries)
		}
	}
}

// TestLedgerKeepsThatAJobHasWorked: its unit is gone, and the cluster may not know yet.
func TestLedgerKeepsThatAJobHasWorked(t *testing.T) {
	l, err := openLedger(t.TempDir())
	must(t, err)
	must(t, errors.Join(l.put(entry{Unit: "job.service", Done: 7}), l.remove("job.service", 7)))
	for range 2 { // the second reads what the first wrote again
		if l, err = openLedger(l.dir); err != nil {
			t.Fatal(err)
		}
		if _, there := l.get("job.service"); there || l.hasWorked("job.service") != 7 {
			t.Errorf("still there: %t, worked in generation %d, want 7", there, l.hasWorked("job.service"))
		}
	}
	if err := l.remove("job.service", 0); err != nil || l.hasWorked("job.service") != 0 {
		t.Errorf("error %v; worked in generation %d after that was forgotten", err, l.hasWorked("job.service"))
	}
}

// TestLedgerStaysSmall: many changes of few units don't fill /run.
func TestLedgerStaysSmall(t *testing.T) {
	l, err := openLedger(t.TempDir())
	must(t, err)
	for i := range 10_000 {
		must(t, l.put(entry{Unit: unit.Name(fmt.Sprintf("u%d.service", i%5)), Done: uint64(i)}))
	}
	info, err := os.Stat(l.path())
	must(t, err)
	if info.Size() > 2*ledgerSlack {
		t.Errorf("%d bytes for 5 units", info.Size())
	}
	again, err := openLedger(l.dir)
	must(t, err)
	if e, _ := again.get("u4.service"); len(again.entries) != 5 || e.Done != 9999 {
		t.Errorf("%d entries, the last %+v", len(again.entries), e)
	}
}

func TestLedgerForgetsOnlyTheGenerationsOfANamesake(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*entry, *Desired)
		done   uint64
	}{
		{"a later unit counts again", func(*entry, *Desired) {}, 0},
		{"it is to be loaded with another text", func(_ *entry, d *Desired) { d.Target, d.File = registry.Target_LOADED, "2" }, 0},
		{"it is loaded already", func(_ *entry, d *Desired) { d.Target = registry.Target_LOADED }, 3},
		{"it is the same unit", func(e *entry, d *Desired) { d.Origin = e.Origin }, 3},
		{"the entry has no origin", func(e *entry, _ *Desired) { e.Origin = 0 }, 3},
		{"the assignment has none", func(_ *entry, d *Desired) { d.Origin = 0 }, 3},
		{"the record is from a backup", func(_ *entry, d *Desired) { d.Origin = registry.OriginRestored }, 3},
		{"the copy has outlived a restore", func(e *entry, _ *Desired) { e.Outlived = true }, 3},
		{"the new record continues the count", func(_ *entry, d *Desired) { d.Generation = 4 }, 3},
	} {
		l, err := openLedger(t.TempDir())
		must(t, err)
		e := entry{Unit: "a.service", File: "1", Done: 3, Begun: 3, Origin: 10}
		want := Desired{File: "1", Target: registry.Target_LAUNCHED, Generation: 3, Origin: 20}
		c.change(&e, &want)
		must(t, l.put(e))
		must(t, l.adopt(e.Unit, want))
		if got, _ := l.get(e.Unit); got.Done != c.done || got.Begun != c.done || got.Origin != want.Origin {
			t.Errorf("%s: got %+v, want generation %d of origin %d", c.name, got, c.done, want.Origin)
		}
	}
}
