package turns

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// running names the tickets whose turn has come.
func running(tickets map[string]*ticket) string {
	var names []string
	for _, name := range slices.Sorted(maps.Keys(tickets)) {
		select {
		case <-tickets[name].admitted:
			names = append(names, name)
		default:
		}
	}
	return strings.Join(names, " ")
}

func TestOrderOfTurns(t *testing.T) {
	kindOf := map[string]Kind{"serial": Serial, "busy": Busy, "own": Own, "borrowed": Borrowed}
	q := newQueue(Config{Places: 3, Cores: 3, Programs: 2})
	tickets := map[string]*ticket{}
	for _, step := range []struct{ name, events, want string }{
		{"nothing runs while a program is missing", "+serial1", ""},
		{"serial tests run alone", "+serial2 +borrowed1 +own1", "serial1"},
		{"and before all others", "-serial1 +own2 +own3 +own4 +busy1", "serial2"},
		{"a busy lab comes first, and takes two places", "-serial2", "busy1 own1"},
		{"a test that leaves the line frees no place", "-own2", "busy1 own1"},
		{"own labs come before borrowed ones", "-busy1", "own1 own3 own4"},
		{"no place stays free", "-own3", "borrowed1 own1 own4"},
	} {
		for event := range strings.FieldsSeq(step.events) {
			name := event[1:]
			if event[0] == '+' {
				tickets[name] = q.join(kindOf[name[:len(name)-1]])
			} else {
				q.leave(tickets[name])
				delete(tickets, name)
			}
		}
		if got := running(tickets); got != step.want {
			t.Fatalf("%s: %q run, want %q", step.name, got, step.want)
		}
	}
}

func TestTurnsBeginWithoutAProgramThatNeverAsks(t *testing.T) {
	q := newQueue(Config{Places: 1, Cores: 1, Programs: 2})
	tickets := map[string]*ticket{"first": q.join(Serial)}
	q.stopExpecting()
	if got := running(tickets); got != "first" {
		t.Errorf("%q run, want the first program", got)
	}
}

func TestPlaceIsFreeWhenItsConnectionEnds(t *testing.T) {
	s, err := Serve(Config{Places: 1, Cores: 1, Programs: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	var line []*Turn
	for _, kind := range []Kind{Serial, Own, Own, Borrowed} {
		turn, err := Join(s.Address(), kind)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(turn.End)
		line = append(line, turn)
	}
	line[1].End() // before its turn
	for _, turn := range slices.Delete(line, 1, 2) {
		if err := turn.Wait(); err != nil {
			t.Fatal(err)
		}
		turn.End()
	}
	if _, err := Join(s.Address(), kinds); err == nil {
		t.Error("the queue accepts an unknown kind")
	}
}
