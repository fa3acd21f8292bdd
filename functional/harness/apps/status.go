package apps

import (
	"fmt"
	"slices"
	"strings"
)

// Problem is one of clusterctl status -o json.
type Problem struct {
	About, What, Next, Subject, Unit string
	Bad, Undecided, Absent           bool
}

// Problems are all that status lists.
type Problems []Problem

// Err is nil if there are none.
func (all Problems) Err() error {
	if len(all) == 0 {
		return nil
	}
	return fmt.Errorf("%+v", []Problem(all))
}

// Beside returns the problems that are a verdict on a visitor's result, while faults are under way.
// A dead machine explains a failure, and yet is no false alarm beside a success: only the outage of
// the visitor's site is. A mere warning about something else explains nothing.
func (all Problems) Beside(host string, visited error) Problems {
	return slices.DeleteFunc(slices.Clone(all), func(p Problem) bool {
		if site, isOutage := strings.CutPrefix(p.Subject, "site "); isOutage {
			return site != host
		}
		isAboutPart := p.Unit != "" || p.Absent
		mayExplain := p.Bad || p.Undecided || isAboutPart
		return visited == nil || !mayExplain
	})
}

// Verdict is for the time after all faults. It wraps [ErrWarning] if nothing is said to be broken.
func (all Problems) Verdict() error {
	if len(all) > 0 && !slices.ContainsFunc(all, func(p Problem) bool { return p.Bad }) {
		return fmt.Errorf("%w: %w", ErrWarning, all.Err())
	}
	return all.Err()
}
