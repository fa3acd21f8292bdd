package plan

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/functional/suite/listing"
)

// Mode is a way to run a test.
type Mode string

const (
	Short     Mode = "short"      // a unit test, with -short
	Plain     Mode = "plain"      // a unit test in full
	Raced     Mode = "raced"      // the same with the race detector
	Caught    Mode = "caught"     // a simulation, with the seeds that have caught a fault or a mutant
	Seeds     Mode = "seeds"      // a simulation, with all its fixed seeds
	Lab       Mode = "lab"        // on lab machines with this host's system
	SystemLab Mode = "system-lab" // on lab machines with another system, and cgroup v2 alone
	RacedLab  Mode = "raced-lab"  // with the race detector in the daemons and the client
)

// Modes is the order in which jobs run.
var Modes = []Mode{Short, Raced, Plain, Caught, Seeds, Lab, SystemLab, RacedLab}

// BootsMachines reports whether m is a mode of lab tests.
func (m Mode) BootsMachines() bool { return m == Lab || m == SystemLab || m == RacedLab }

// Job is a test in one mode.
type Job struct {
	listing.Test
	Mode Mode
}

// IsHeavy reports whether j needs an emulator or a second whole build.
func (j Job) IsHeavy() bool { return j.Has(listing.Heavy) || j.Mode == RacedLab }

// jobs asks choose for the modes of each test that runs on this host.
func jobs(tests []listing.Test, choose func(listing.Test) map[Mode]bool) (all []Job) {
	for _, mode := range Modes {
		for _, t := range tests {
			if !t.IsBenchmark() && !t.Has(listing.Inside) && choose(t)[mode] {
				all = append(all, Job{t, mode})
			}
		}
	}
	return all
}

// Main returns the jobs of make test.
func Main(tests []listing.Test) []Job {
	return jobs(tests, func(t listing.Test) map[Mode]bool {
		return map[Mode]bool{Short: !t.Has(listing.Lab) && !t.Has(listing.Slow), Lab: t.Has(listing.Main)}
	})
}

// Promises returns the jobs that CI runs on every commit, because a fault there costs most.
func Promises(tests []listing.Test) []Job {
	return jobs(tests, func(t listing.Test) map[Mode]bool {
		isDataStory := t.Has(listing.Data) && !t.Has(listing.Lab) // it may have seeds of its own
		return map[Mode]bool{Caught: t.IsSimulation || isDataStory, Lab: t.Has(listing.Promise)}
	})
}

// All returns the jobs of make test-all.
func All(tests []listing.Test) []Job {
	return jobs(tests, func(t listing.Test) map[Mode]bool {
		if t.Has(listing.Lab) {
			return map[Mode]bool{Lab: true, SystemLab: t.Has(listing.Systemd), RacedLab: t.Has(listing.Main)}
		}
		isRaced := !t.Has(listing.NoRace)
		return map[Mode]bool{Raced: isRaced, Plain: !isRaced && !t.IsSimulation, Seeds: t.IsSimulation}
	})
}

// InMode runs each test of the jobs once in the given mode, and leaves out those that lack that mode.
func InMode(all []Job, mode Mode) (changed []Job) {
	seen := map[string]bool{}
	for _, j := range all {
		fits := j.Mode.BootsMachines() == mode.BootsMachines()
		switch mode {
		case Caught, Seeds:
			fits = j.IsSimulation
		case SystemLab:
			fits = j.TakesTurns // only these tests take -system
		case RacedLab:
			fits = fits && !j.Has(listing.Heavy)
		}
		if fits && !seen[j.Package+" "+j.Name] {
			seen[j.Package+" "+j.Name] = true
			changed = append(changed, Job{j.Test, mode})
		}
	}
	return changed
}

// Selection is the meaning of TESTS=.
type Selection struct {
	names    map[string]bool
	Subtests string // the end of the pattern, from its first slash
}

// Select reads a pattern as go test -run does. A test that runs inside another selects that one.
func Select(tests []listing.Test, pattern string) (Selection, error) {
	top, below, _ := strings.Cut(pattern, "/")
	if strings.Contains(regexp.MustCompile(`\(.*\)`).ReplaceAllString(below, ""), "|") {
		return Selection{}, fmt.Errorf("TESTS=%q has an alternative after a slash; write it as 'TestA/(one|two)'", pattern)
	}
	matcher, err := regexp.Compile(top)
	if err != nil {
		return Selection{}, fmt.Errorf("TESTS=%q is no regular expression: %w", pattern, err)
	}
	s := Selection{names: map[string]bool{}, Subtests: pattern[len(top):]}
	for _, t := range tests {
		if !matcher.MatchString(t.Name) {
			continue
		}
		s.names[t.Name] = true
		for _, runner := range strings.Fields(t.Marks[listing.Inside]) {
			s.names[runner] = true
		}
	}
	return s, nil
}

// Of returns the selected jobs.
func (s Selection) Of(all []Job) []Job {
	return where(all, func(j Job) bool { return s.names[j.Name] })
}

func where(all []Job, is func(Job) bool) []Job {
	return slices.DeleteFunc(slices.Clone(all), func(j Job) bool { return !is(j) })
}
