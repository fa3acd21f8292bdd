package attention

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/problems"
)

// An acknowledgement names a problem by a hash of its subject, its kind and its extent. The extent is
// the problem's whole text, unless that has counters or ages. So a problem that spreads or changes gets
// another ID, and counts again; that also holds for kinds of problems that know nothing of this.

// Marked returns the problem with its ID, and with the acknowledgement that covers it. Work in
// progress and problems that are not known get neither.
func (p Problem) Marked(by problems.Acknowledgements) Problem {
	p.Acknowledged = nil
	if p.Subject == "" || p.Unknown || p.Undecided {
		return p
	}
	if p.ID == "" { // a problem that has come through the API has lost its kind and extent
		sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", p.Subject, p.Kind, cmp.Or(p.extent, p.What)))
		p.ID = problems.ID(hex.EncodeToString(sum[:problems.IDBytes]))
	}
	if a, found := by.ByID[p.ID]; found && (a.Bad || !p.Bad) {
		p.Acknowledged = &a
	}
	return p
}

// Mark asks the cluster which of the problems are acknowledged. It changes the list, and returns it.
func Mark(ctx context.Context, client *api.Client, all []Problem) []Problem {
	if len(all) == 0 {
		return all
	}
	acknowledged, _ := problems.ListCall.Do(ctx, client, api.None{}) // without an answer, every problem counts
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

// extentOfUnit has all of a unit's troubles, because its problem names only the worst. hosts are the
// machines of each kind of trouble.
func extentOfUnit(u api.Unit, hosts ...[]string) string {
	parts := []any{u.Version, u.Hash, u.Broken, u.Failure, hosts}
	if u.Pending != nil {
		parts = append(parts, u.Pending.Text)
	}
	for _, s := range u.States {
		if s.Active == "failed" {
			parts = append(parts, endedWith(s))
		}
	}
	return fmt.Sprintln(parts...)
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
	return fmt.Sprintln(m.Why, m.MemberFault, disk, m.Damaged, m.RegistryCopyFault)
}

// extentOfCopies leaves out the details that change with each attempt or measurement.
func extentOfCopies(p api.CopyProblem) string {
	if kind, _, _ := strings.Cut(p.Kind, " "); kind == "backup" || kind == "room" || kind == "standby" {
		return stem(p.What)
	}
	return p.What
}
