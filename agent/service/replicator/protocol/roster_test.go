package protocol

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// TestRegistryListsOnlyStandbysWithAllConfirmedWrites lets reports arrive late, twice and in any
// order, orders arrive late, and the primary's process restart.
func TestRegistryListsOnlyStandbysWithAllConfirmedWrites(t *testing.T) {
	standbys := []string{"b", "c"}
	for seed := range uint64(500) {
		random, now := rand.New(rand.NewPCG(seed, 0)), time.Unix(1, 0)
		records := []*registry.Confirming{{Standbys: []string{"b"}}} // the primary has read the first
		roster := NewRoster(standbys, records[0], now)
		var reports []*registry.Confirming
		var asked, confirmed uint64
		has, without := map[string]uint64{}, 0
		for range 200 {
			id := standbys[random.IntN(2)]
			switch now = now.Add(time.Second); random.IntN(12) {
			case 0, 1:
				asked++
				for _, id := range roster.Awaited() {
					has[id] = asked
					roster.Reached(id, asked)
				}
				confirmed, without = asked, without+min(1, 2-len(slices.Compact(slices.Sorted(slices.Values(roster.Awaited())))))
			case 2, 3:
				roster.Excuse(id)
			case 4:
				roster.Await(id, asked+1)
				roster.Reached(id, has[id]) // a round that began before
			case 5, 6:
				reports = append(reports, roster.Proposal())
			case 7, 8:
				if n := len(reports); n > 0 {
					if r := reports[max(0, n-1-random.IntN(4))]; r.Number > records[len(records)-1].Number {
						records = append(records, r)
					}
				}
			case 9, 10:
				records = records[random.IntN(len(records)):]
				roster.Follow(standbys, records[0])
			case 11:
				roster = NewRoster(standbys, records[0], now)
			}
			for _, id := range records[len(records)-1].Standbys {
				if has[id] < confirmed {
					t.Fatalf("seed %d: %s is listed with request %d of %d", seed, id, has[id], confirmed)
				}
			}
		}
		if seed == 0 && without == 0 {
			t.Fatal("nothing was ever confirmed without a standby")
		}
	}
}

func TestStandbyThatWasDroppedIsProposedAnew(t *testing.T) {
	r := NewRoster([]string{"b"}, &registry.Confirming{Standbys: []string{"b"}}, time.Unix(1, 0))
	first := r.Proposal()
	r.Follow([]string{"b"}, &registry.Confirming{Number: first.Number}) // dropped and added, and the primary has missed that
	if next := r.Proposal(); next.Number <= first.Number || len(next.Standbys) != 1 {
		t.Errorf("after %v comes %v", first, next)
	}
	if r.Follow(nil, r.Proposal()); len(r.Awaited())+len(r.Proposal().Standbys) > 0 {
		t.Errorf("a dropped standby is awaited: %v", r.Awaited())
	}
}

// After a primary whose clock was ahead, two processes of the next one count from the same number.
func TestProposalOfAnEarlierProcessIsNotTakenForOurs(t *testing.T) {
	standbys, before := []string{"b"}, &registry.Confirming{Number: 1 << 60}
	for ahead := range uint64(3) {
		r := NewRoster(standbys, before, time.Unix(1, 0))
		late := &registry.Confirming{Number: r.Proposal().Number + ahead, Standbys: standbys}
		for range 2 {
			r.Follow(standbys, late)
			if r.Proposal().Number <= late.Number || !slices.Contains(r.Awaited(), "b") {
				t.Errorf("the registry has %v; the holder proposes %v, and awaits %v", late, r.Proposal(), r.Awaited())
			}
		}
		if r.Follow(standbys, r.Proposal()); len(r.Awaited()) > 0 {
			t.Errorf("%v are still awaited", r.Awaited())
		}
	}
}

// The primary's clock was set back, or that of a former primary was ahead. The leader then takes the
// last proposals of the earlier process.
func TestRestartWithAClockBehindTheRecord(t *testing.T) {
	standbys, recorded := []string{"b"}, &registry.Confirming{Number: 1 << 50}
	for _, restart := range []time.Time{time.Unix(50, 0), time.Unix(150, 0)} {
		earlier, r := NewRoster(standbys, recorded, time.Unix(100, 0)), NewRoster(standbys, recorded, restart)
		if r.Follow(standbys, earlier.Proposal()); len(r.Awaited()) == 0 {
			t.Fatal("b is not awaited, though the earlier process may have proposed it since")
		}
		earlier.Await("b", 1)
		earlier.Reached("b", 1)
		last := earlier.Proposal()
		for range 2 {
			r.Follow(standbys, last)
			if len(r.Awaited()) == 0 || r.Proposal().Number <= last.Number {
				t.Fatalf("the registry has %v; the holder proposes %v, and awaits %v", last, r.Proposal(), r.Awaited())
			}
		}
		r.Follow(standbys, r.Proposal())
		if len(r.Awaited()) > 0 {
			t.Errorf("it still awaits %v", r.Awaited())
		}
	}
}
