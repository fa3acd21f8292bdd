package faults

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// States that a unit can have been promised, besides the version it runs in.
const (
	stopped    = "stopped"
	gone       = "gone"
	everywhere = "everywhere" // one on each machine
	done       = "done"       // it ran, once
	undone     = "never begun"
)

func running(version int) string { return fmt.Sprintf("running v%d", version) }

// Book holds what operators were promised, and how the machines were after the last
// round. Its zero value knows of nothing.
type Book struct {
	// want is what each unit may be. After a command that did not say whether it
	// was done, that is both what it was and what it would be.
	want map[string][]string
	// home is where each unit ran after the last round; starts are the starts known at that time.
	home   map[string][]string
	starts map[string]bool
	// runs counts the commands of this round that start a unit.
	runs map[string]int
}

// Everywhere notes a unit that was started on each of so many machines.
func (b *Book) Everywhere(unit string, machines int) {
	b.note(unit, everywhere, true)
	b.runs[unit] += machines
}

// Ordered notes the result of a command: done if it said so, else unknown.
func (b *Book) Ordered(o Order, succeeded bool) {
	switch o.Verb {
	case Run:
		b.note(o.Unit, running(o.Version), succeeded)
	case Stop:
		b.note(o.Unit, stopped, succeeded)
	case Destroy:
		b.note(o.Unit, gone, succeeded)
	case Job:
		b.note(o.Unit, done, succeeded)
	}
	if o.Verb == Run || o.Verb == Job {
		b.runs[o.Unit]++
	}
}

func (b *Book) note(unit, state string, certain bool) {
	if b.want == nil {
		b.want, b.home, b.starts, b.runs = map[string][]string{}, map[string][]string{}, map[string]bool{}, map[string]int{}
	}
	if certain {
		b.want[unit] = []string{state}
		return
	}
	if len(b.want[unit]) == 0 {
		b.want[unit] = []string{gone, undone}
	}
	b.want[unit] = append(b.want[unit], state)
	if state != gone && state != done {
		b.want[unit] = append(b.want[unit], stopped) // submitted, and no further
	}
}

// Known says whether an operator may name the unit: one that was destroyed is unknown.
func (b *Book) Known(unit string) bool {
	return len(b.want[unit]) > 0 && !slices.Contains(b.want[unit], gone)
}

// Judge compares what the machines say after a round with what was promised. Some of
// what it finds may pass, since a cluster takes a moment to come to rest; restarts
// that nobody ordered and no fault explains never do.
func (b *Book) Judge(round Round, all []Seen) (passing, lasting []string) {
	for _, unit := range slices.Sorted(maps.Keys(b.want)) {
		is := state(unit, all)
		if is == everywhere && b.want[unit][0] != everywhere {
			is = "running on all machines"
		}
		if !slices.Contains(b.want[unit], is) {
			passing = append(passing, fmt.Sprintf("%s is %s; promised was %s", unit, is, strings.Join(b.want[unit], " or ")))
		}
	}
	return passing, b.restarts(round, all)
}

// state is what a unit is by all machines together.
func state(unit string, all []Seen) string {
	var on []string
	var version, files, ended int
	for _, s := range all {
		if slices.Contains(s.Files, unit) {
			files++
		}
		for _, u := range s.Units {
			if u.Name == unit && Running(u.Active) {
				on = append(on, s.Machine)
				version = s.version(u.Invocation)
			}
			if u.Name == unit && u.Active == "failed" {
				return "failed on " + s.Machine
			}
		}
		for _, start := range s.Starts {
			if start.Unit == unit && start.Ended {
				ended++
			}
		}
	}
	switch {
	case len(on) == len(all):
		return everywhere
	case len(on) > 1:
		return "running on " + strings.Join(on, " and ")
	case len(on) == 1:
		return running(version)
	case ended > 0:
		return done
	case files > 1:
		return fmt.Sprintf("stopped on %d machines", files)
	case files == 1:
		return stopped
	}
	return gone
}

func (s Seen) version(invocation string) int {
	for _, start := range s.Starts {
		if start.Invocation == invocation {
			return start.Version
		}
	}
	return 0
}

// restarts finds units that were started more often since the last round than
// commands and the faults of their machines explain.
func (b *Book) restarts(round Round, all []Seen) []string {
	hits := 0
	for _, s := range all {
		hits += round.Hit(s.Machine)
	}
	var found []string
	for _, unit := range slices.Sorted(maps.Keys(b.want)) {
		var on []string
		allowed := b.runs[unit]
		if allowed > 0 || slices.ContainsFunc(b.home[unit], func(m string) bool { return round.Hit(m) > 0 }) {
			allowed += hits
		}
		for _, s := range all {
			for _, start := range s.Starts {
				if start.Unit == unit && !b.starts[s.Machine+start.Invocation] {
					on = append(on, s.Machine)
				}
			}
		}
		if len(on) > allowed {
			found = append(found, fmt.Sprintf("%s, which ran on %s, was started on %s; commands and faults explain %d starts",
				unit, strings.Join(b.home[unit], ", "), strings.Join(on, ", "), allowed))
		}
	}
	return found
}

// Close ends a round: what the machines say now is what the next one begins with.
func (b *Book) Close(all []Seen) {
	clear(b.runs)
	clear(b.home)
	for unit, want := range b.want {
		if len(want) > 1 {
			b.want[unit] = []string{state(unit, all)}
		}
	}
	for _, s := range all {
		for _, u := range s.Units {
			if Running(u.Active) {
				b.home[u.Name] = append(b.home[u.Name], s.Machine)
			}
		}
		for _, start := range s.Starts {
			b.starts[s.Machine+start.Invocation] = true
		}
	}
}
