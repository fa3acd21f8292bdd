package attention

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/ingress"
)

// An acknowledgement names a problem by a hash of its subject, its code, its kind and its extent. So a
// problem that spreads or changes gets another ID, and counts again, while a new wording changes nothing.

// wholeSubject is the extent of a problem that can't spread.
const wholeSubject = "all"

// OwnID returns the ID under which the problem is acknowledged from now on. It needs the parts that the API
// leaves out.
func (p Problem) OwnID() monitorcalls.AcknowledgementID {
	return monitorcalls.NewAcknowledgementID(p.Subject, string(p.Code), p.Kind, cmp.Or(p.extent, namesIn(p.What)))
}

// Marked returns the problem with its severity, its ID, and the acknowledgement that covers it. Work in
// progress and problems that are not known get no ID.
func (p Problem) Marked(by monitorcalls.Acknowledgements) Problem {
	p.Severity = p.severity()
	p.Acknowledged = nil
	if p.Subject == "" || p.Unknown || p.Undecided {
		return p
	}
	if p.ID == "" {
		p.ID = p.OwnID()
	}
	for _, id := range []monitorcalls.AcknowledgementID{p.ID, p.carriedOver(by)} {
		if a, found := by.ByID[id]; found && (a.Bad || !p.Bad) {
			p.ID = id
			p.Acknowledged = &a
			break
		}
	}
	return p
}

// namesIn returns the words of a text that a new wording would keep: ports, addresses, paths, times,
// and most names of machines and units.
func namesIn(text string) string {
	var names []string
	for word := range strings.FieldsSeq(text) {
		if word = strings.Trim(word, `.,:;()"'`); strings.ContainsAny(word, "0123456789./@") {
			names = append(names, word)
		}
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), " ")
}

// Mark asks the cluster which of the problems are acknowledged. It changes the list, and returns it.
func Mark(ctx context.Context, client Subjects, all []Problem) []Problem {
	if len(all) == 0 {
		return all
	}
	// without an answer, every problem counts
	acknowledged, _ := query(ctx, client, monitorcalls.ListAcknowledgementsCall)
	for i, p := range all {
		all[i] = p.Marked(acknowledged)
	}
	return all
}

// Split separates the problems that count from the acknowledged ones.
func Split(all []Problem) (open, acknowledged []Problem) {
	for _, p := range all {
		if p.Acknowledged == nil {
			open = append(open, p)
		} else {
			acknowledged = append(acknowledged, p)
		}
	}
	return open, acknowledged
}

// AcknowledgedText says who has acknowledged the problem, and why; empty if nobody has.
func (p Problem) AcknowledgedText() string {
	a := p.Acknowledged
	switch {
	case a == nil:
		return ""
	case a.Who == "":
		return "acknowledged by an operator"
	}
	return strings.TrimSuffix("acknowledged by "+a.Who+" on "+a.At.UTC().Format("2006-01-02")+": "+a.Why, ": ")
}

// extentOfUnit has all of a unit's troubles, because its problem names only the worst.
func extentOfUnit(u api.Unit, troubles map[Code]spread) string {
	parts := []string{fmt.Sprint(u.Version), string(u.Hash), namesIn(u.Failure)}
	for _, code := range slices.Sorted(maps.Keys(troubles)) {
		if code != CodeRestarted { // each run of a crash loop would change the extent
			parts = append(parts, string(code), fmt.Sprint(troubles[code].hosts))
		}
	}
	if u.Pending != nil {
		for _, r := range u.Pending.Refusals {
			parts = append(parts, r.Rule)
		}
	}
	for _, s := range u.States {
		if s.Active == "failed" {
			parts = append(parts, fmt.Sprint(s.Result, s.ExitStatus, s.OutOfMemory))
		}
	}
	return strings.Join(parts, " ")
}

// extentOfMachine has all of a machine's troubles, because its problem names only the worst.
func extentOfMachine(m api.Machine) string {
	if m.State != api.StateAlive {
		return m.State
	}
	disk := m.DiskPercent
	if disk < diskNearlyFull {
		disk = min(disk, 1)
	}
	return fmt.Sprintln(m.Why != "", namesIn(m.Why), m.MemberFault != "", disk, m.Damaged, m.RegistryCopyFault != "")
}

// extentOfCopies leaves out the details that change with each attempt or measurement.
func extentOfCopies(p api.CopyProblem) string {
	if kind, _, _ := strings.Cut(p.Kind, " "); kind == "backup" || kind == "room" || kind == "standby" {
		return wholeSubject
	}
	return fmt.Sprint(p.Units, namesIn(p.What))
}

// extentOfSite has the units that a site lacks.
func extentOfSite(site ingress.Site) string {
	parts := []string{string(site.DeadProxy.Machine), string(site.Outage.Cause)}
	for _, l := range site.Lacks {
		parts = append(parts, string(l.Unit.Name), fmt.Sprint(l.Unit.Version))
	}
	return strings.Join(parts, " ")
}
