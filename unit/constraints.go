package unit

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// fleet ignored what it did not understand, so a typo let a unit run on any machine. Check refuses each
// line that is probably meant for the cluster and would be ignored. It does so with AllowUnknown too,
// which fleet's API always sets. [File.Options] accepts these lines, so stored units keep running.

// isMeant says that an unknown key is probably meant to be one of the table.
func (t optionTable) isMeant(unknown string) bool {
	lower := strings.ToLower(unknown)
	namesMachine := strings.HasPrefix(lower, "x-condition") || strings.HasPrefix(lower, "machine")
	return namesMachine || suggest.ForeignKey(unknown) != "" || t.nearest(unknown) != ""
}

// nearest returns the key that an unknown one resembles, also in fleet's old spelling; empty if there is none.
func (t optionTable) nearest(unknown string) string {
	names := t.names()
	lower := strings.ToLower(unknown)
	for _, prefix := range []string{"", "x-", "x-condition", "condition"} {
		if rest, has := strings.CutPrefix(lower, prefix); has {
			if best := suggest.Word(rest, slices.Values(names)); best != "" {
				return best
			}
		}
	}
	return ""
}

// meantForCluster is the name that a section was probably meant to have: it is nearly one of the
// cluster's, and has one of their keys. Nobody would read it.
func (c *checker) meantForCluster(section string) string {
	if isClusterSection(section) || c.knows(section) {
		return ""
	}
	best := suggest.Word(section, slices.Values([]string{clusterSection, fleetSection}))
	if best == "" {
		best = suggest.Word("X-"+section, slices.Values([]string{clusterSection, fleetSection}))
	}
	isLonger := len(section) > len(best)+2 // such as X-FleetMonitor, which is not a typo
	isForCluster := func(a assignment) bool { return a.section == section && optionKeys().isMeant(a.key) }
	if best == "" || isLonger || !slices.ContainsFunc(c.file.assignments, isForCluster) {
		return ""
	}
	return best
}

// misplacedConstraint refuses a key of placement in one of systemd's sections, as after a forgotten header.
func (c *checker) misplacedConstraint(a assignment) (isMisplaced bool) {
	key := canonical(a.key)
	isOldName := key != a.key
	isConstraint := slices.Contains([]string{"Global", "MachineID", "MachineOf", "MachineMetadata", "Replaces"}, key)
	if !isOldName && !isConstraint {
		return false
	}
	c.fail(a.Line, fmt.Sprintf("[%s] has no setting %s=", a.section, a.key), "move it to ["+clusterSection+"]")
	c.problems[len(c.problems)-1].UnknownKey = true
	return true
}
