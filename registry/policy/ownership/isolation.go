package ownership

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/confine"
)

// judgeIsolation returns what is refused because the unit's set is isolated. In another set, the
// same lines become warnings.
func (l *Ledger) judgeIsolation(m Member, result confine.Result) []unit.SyntaxError {
	return slices.Concat(
		l.restrict(m.Set, "capabilities", result.Restricted),
		l.restrict(m.Set, "volumes", l.judgeNewVolumes(m, result.Needs)),
		l.restrict(m.Set, "names", foreignNames(m, result.Needs)),
		l.restrict(m.Set, "keys", l.judgeDroppedKeys(m, result.Needs)),
	)
}

// topic groups the warnings that have the same cause and fix.
type topic string

// warningsMax bounds the warnings of one topic.
const warningsMax = 20

// restrict returns the lines if the set is isolated, and otherwise warns of them.
func (l *Ledger) restrict(set string, about topic, lines []unit.SyntaxError) []unit.SyntaxError {
	if registry.GrantOf(l.view, set).GetIsolated() {
		return lines
	}
	for _, e := range lines {
		if template, ok := unit.Name(e.File).Template(); ok {
			e.File = string(template) // once for all instances
		}
		l.warn(about, UntilIsolated(set, e.Error()))
	}
	return nil
}

func (l *Ledger) warn(about topic, text string) {
	if said := l.warnings[about]; len(said) < warningsMax && !slices.Contains(said, text) {
		l.warnings[about] = append(said, text)
	}
}

// Warnings returns what [Ledger.Judge] has accepted only because a set is not isolated.
func (l *Ledger) Warnings() (all []string) {
	for _, about := range slices.Sorted(maps.Keys(l.warnings)) {
		all = append(all, l.warnings[about]...)
	}
	return all
}

// FirstWarnings returns one warning of each topic: a deployer gets them at every change.
func (l *Ledger) FirstWarnings() (first []string) {
	for _, about := range slices.Sorted(maps.Keys(l.warnings)) {
		text, others := l.warnings[about][0], len(l.warnings[about])-1
		if others+1 == warningsMax {
			text = strings.Replace(text, "; ", " (and many more like it); ", 1)
		} else if others > 0 {
			text = strings.Replace(text, "; ", fmt.Sprintf(" (and %d more like it); ", others), 1)
		}
		first = append(first, text)
	}
	return first
}

// UntilIsolated words the warning about something that is possible until a set is isolated.
func UntilIsolated(set, what string) string {
	return fmt.Sprintf("%s; an admin prevents this with: clusterctl grant --set %s --isolate", what, set)
}
