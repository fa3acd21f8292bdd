package lineage

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// snapshot knows its true ancestry.
type snapshot struct {
	parent *snapshot
	id     registry.SnapshotID
	file   string
}

func (s *snapshot) line() Line { return Parse(s.file).At(s.id) }

func (s *snapshot) descendsFrom(other *snapshot) bool {
	return s != nil && (s == other || s.parent.descendsFrom(other))
}

// grow lets primaries begin to serve, each from the newest snapshot or, once in revertEvery times, from any.
func grow(seed uint64, primaries, revertEvery int) (all []*snapshot) {
	r := rand.New(rand.NewPCG(seed, 0))
	term, newest, live := &registry.Term{Epoch: 1, Count: 1}, &snapshot{}, ""
	for range primaries {
		if len(all) > 0 && r.IntN(revertEvery) == 0 {
			newest = all[r.IntN(len(all))]
			live = newest.file
		}
		if r.IntN(4) == 0 {
			term.Count++
		}
		live = Parse(live).At(newest.id).Begin(term, r.Uint64(), time.UnixMilli(1)).String()
		for range r.IntN(3) {
			id := registry.SnapshotID{Epoch: 1, Count: term.Count, Sequence: newest.id.Sequence + 1 + r.Uint64N(3), Nonce: r.Uint32()}
			newest = &snapshot{newest, id, live}
			all = append(all, newest)
		}
	}
	return all
}

func eachPair(all []*snapshot, check func(a, b Line, descends bool)) {
	var lines []Line
	for _, s := range all {
		lines = append(lines, s.line())
	}
	for i, a := range all {
		for j, b := range all {
			check(lines[i], lines[j], a.descendsFrom(b))
		}
	}
}

func TestLinesTellTheTrueAncestry(t *testing.T) {
	for seed := range uint64(200) {
		eachPair(grow(seed, stretchesMax-1, 3), func(a, b Line, descends bool) {
			if a.Contains(b) != descends || a.Lacks(b, nil) == descends {
				t.Fatalf("seed %d: %v descends from %v: %v; Contains: %v; Lacks: %v", seed, a, b, descends, a.Contains(b), a.Lacks(b, nil))
			}
		})
	}
}

func TestLongLinesForgetButNeverLie(t *testing.T) {
	forgotten := 0
	for seed := range uint64(20) {
		eachPair(grow(seed, 4*stretchesMax, 30), func(a, b Line, descends bool) {
			if len(a) > stretchesMax || a.Contains(b) && !descends || a.Lacks(b, nil) && descends {
				t.Fatalf("seed %d: %v descends from %v: %v; Contains: %v; Lacks: %v", seed, a, b, descends, a.Contains(b), a.Lacks(b, nil))
			}
			if descends && !a.Contains(b) {
				forgotten++
			}
		})
	}
	if forgotten == 0 {
		t.Error("no line was long enough to forget")
	}
}

func TestLacks(t *testing.T) {
	for _, tt := range []struct {
		name, primary, standby string
		since                  uint64
		want                   bool
	}{
		{"an empty standby", "1.1.5/a/0", "", 1, false},
		{"a holder from before its first snapshot", "", "1.1.5/a/0", 1, true},
		{"a reverted holder has counted further", "1.1.5/a/0 1.1.90/b/0", "1.1.9/a/0", 1, true},
		{"an election gave the writes up", "1.1.5/a/0 1.3.6/b/0", "1.1.9/a/0", 3, false},
		{"the holder won that election", "1.1.5/a/0 1.3.6/b/0", "1.1.9/a/0", 1, true},
		{"a standby without marks is behind", "1.1.5/a/0 1.1.9/b/0", "1.1.7/0/0", 1, false},
		{"a standby without marks is ahead", "1.1.5/a/0", "1.1.7/0/0", 1, true},
		{"the primary has begun to draw marks", "1.1.5/0/0 1.1.9/b/0", "1.1.4/0/0", 1, false},
		{"it was reverted to before its first mark", "1.1.5/0/0 1.1.90/c/0", "1.1.5/0/0 1.1.9/b/0", 1, true},
	} {
		if got := Parse(tt.primary).Lacks(Parse(tt.standby), &registry.Term{Epoch: 1, Count: tt.since}); got != tt.want {
			t.Errorf("%s: got %v", tt.name, got)
		}
	}
}

func TestTermWithoutMarksDoesNotExtendTheMarkThatItInherited(t *testing.T) {
	l := Parse("1.1.0/a/0").At(registry.SnapshotID{Epoch: 1, Count: 3, Sequence: 20})
	if l.Marked() || l.Contains(Parse("1.1.9/a/0")) {
		t.Errorf("the line is %v", l)
	}
}

func TestLeftAtSkipsAnAbandonedBranch(t *testing.T) {
	standby := Parse("1.1.5/a/100 1.1.12/c/300")
	if got, known := Parse("1.1.5/a/100 1.1.6/b/200").LeftAt(standby); known {
		t.Errorf("before it is served again: got %v", got)
	}
	if got, known := Parse("1.1.5/a/100 1.1.6/b/200 1.1.7/d/400").LeftAt(standby); !known || got.UnixMilli() != 400 {
		t.Errorf("after it is served again: got %v, %v", got, known)
	}
}

func TestLeftAt(t *testing.T) {
	standby := Parse("1.1.9/a/100 1.1.12/b/200")
	for primary, want := range map[string]time.Time{"1.1.5/a/100": {}, "1.1.5/a/100 1.1.6/c/300 1.1.7/d/400": time.UnixMilli(300)} {
		if got, known := Parse(primary).LeftAt(standby); !known || !got.Equal(want) {
			t.Errorf("%s: got %v, %v", primary, got, known)
		}
	}
	if _, known := Parse("1.1.5/c/100").LeftAt(standby); known {
		t.Error("unrelated lines have a fork")
	}
}

func FuzzParse(f *testing.F) {
	f.Add("1.1.5/a/100 2.3.0/ffffffffffffffff/-1")
	f.Add("1.1/x")
	f.Fuzz(func(t *testing.T, text string) {
		l := Parse(text)
		if again := Parse(l.String()); !slices.Equal(l, again) || len(l.String()) > TextMax {
			t.Fatalf("%v is read back as %v", l, again)
		}
	})
}
