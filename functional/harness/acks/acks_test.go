package acks

import (
	"strings"
	"testing"
	"time"
)

const twoRuns = "1 100 110\n1 200 210\n1 300 310\n2000 2100 2110\n2000 2200 2210\n"

func read(t *testing.T, log string) *Ledger {
	t.Helper()
	var l Ledger
	if err := l.Read(log); err != nil {
		t.Fatal(err)
	}
	return &l
}

func having(keys ...Tick) map[Tick]bool {
	present := map[Tick]bool{}
	for _, key := range keys {
		present[key] = true
	}
	return present
}

func TestCompare(t *testing.T) {
	for name, c := range map[string]struct {
		present map[Tick]bool
		want    Loss
	}{
		"all rows":                 {having(100, 200, 300, 2100, 2200), Loss{}},
		"an unacknowledged row":    {having(100, 200, 300, 400, 2100, 2200), Loss{}},
		"one row has no span":      {having(100, 200, 2100, 2200), Loss{Rows: 1}},
		"the end of a run":         {having(100, 2100, 2200), Loss{2, 900 * time.Millisecond}},
		"the outage doesn't count": {having(100), Loss{4, 1800 * time.Millisecond}},
	} {
		l := read(t, twoRuns)
		if got, err := l.Compare(c.present); got != c.want || err != nil {
			t.Errorf("%s: got %+v, %v; want %+v", name, got, err, c.want)
		}
		if err := l.Read(twoRuns); err != nil {
			t.Fatal(err)
		}
		if again, err := l.Compare(c.present); again != (Loss{}) || err != nil {
			t.Errorf("%s: reported again: %+v, %v", name, again, err)
		}
	}
}

func TestImpossibleStates(t *testing.T) {
	if _, err := read(t, twoRuns).Compare(having(100, 300)); err == nil || !strings.Contains(err.Error(), "row 200 is lost") {
		t.Errorf("a hole: %v", err)
	}
	if _, err := read(t, twoRuns+"1 2150 2160\n").Compare(nil); err == nil || !strings.Contains(err.Error(), "row 2150") {
		t.Errorf("two writers: %v", err)
	}
}

func TestReleaseCoversOneComparison(t *testing.T) {
	l := read(t, twoRuns)
	l.Release(305)
	if got, _ := l.Compare(having(100, 2100, 2200)); got.Rows != 1 {
		t.Errorf("want the row from before the release, got %+v", got)
	}
	if got, _ := l.Compare(having(100)); got.Rows != 2 {
		t.Errorf("want the rows that outlasted the release, got %+v", got)
	}
}

func TestRead(t *testing.T) {
	l := read(t, twoRuns+"2000 2300 23")
	if l.Len() != 5 || l.Newest() != 2200 {
		t.Errorf("an unfinished line counts: %d rows, up to %d", l.Len(), l.Newest())
	}
	if l.Read("1 ERROR 3\n") == nil {
		t.Error("a line without a key was accepted")
	}
}
