package feature

import (
	"slices"
	"strconv"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/provider"
)

// Up to 0.4, each feature had a signal of its own: a fact, a flag, or a copy of the version string.
// Those releases still read the signals, so this file writes them beside the number. It is also the
// only file that reads them, to find the number of a program that reports none.

// factRelease has the machine's number. It is a fact, because each release writes all facts anew,
// whereas it keeps a field that it doesn't know. So a downgrade takes the number away.
const factRelease = "release"

// firstReported is the first release that reports its number.
const firstReported Number = 5

// The facts that every machine has from a release on, with the value "yes".
var (
	factsOf3 = []string{registry.FactSetNames, registry.FactSubPaths}
	factsOf4 = []string{registry.FactRouteOptions, registry.FactRouteConfirm, registry.FactRegroups, registry.FactOneOffs}
)

// OfMachine returns the number of a machine's clusterd. A missing record counts as the first release.
func OfMachine(m *registry.Machine) Number {
	facts := m.GetFacts()
	if reported := facts[factRelease]; reported != "" {
		if n, err := strconv.ParseUint(reported, 10, 32); err == nil && Number(n) >= firstReported {
			return Number(n)
		}
	}
	hasFact := func(keys ...string) bool {
		return slices.ContainsFunc(keys, func(key string) bool { return facts[key] != "" })
	}
	// A copy of the version string that differs from the original is from before a downgrade.
	isFresh := func(copies ...string) bool { return m.GetSoftware() != "" && slices.Contains(copies, m.Software) }
	switch {
	case hasFact(factsOf4...), hasFact(registry.FactWorker, registry.FactLimits, provider.FactLinks),
		isFresh(m.GetPathSoftware(), m.GetLearner().GetSoftware()):
		return 4
	case hasFact(factsOf3...), hasFact(registry.FactImages, registry.FactPool),
		isFresh(m.GetOverlaySoftware(), m.GetIngressSoftware(), m.GetProbeSoftware()):
		return 3
	case hasFact(registry.FactFencing): // takes_reboots outlasts a downgrade to 0.1
		return 2
	}
	return 1
}

// MarkMachine writes the number into a record that has its other facts, and returns the record.
// The agent adds the signal of 0.2, which is its promise of fencing.
func (n Number) MarkMachine(m *registry.Machine) *registry.Machine {
	if m.Facts == nil {
		m.Facts = map[string]string{}
	}
	affirm := func(keys ...string) {
		for _, key := range keys {
			m.Facts[key] = "yes"
		}
	}
	m.TakesReboots = n >= 2
	if n >= 3 {
		affirm(factsOf3...)
		m.OverlaySoftware = m.Software
		m.IngressSoftware = m.Software
		m.ProbeSoftware = m.Software
	}
	if n >= 4 {
		affirm(factsOf4...)
		m.PathSoftware = m.Software
	}
	if n >= 4 && m.Facts[registry.FactPool] != "" {
		affirm(registry.FactLimits)
	}
	if n >= firstReported {
		m.Facts[factRelease] = strconv.Itoa(int(n))
	}
	return m
}

// OfLeader returns the number of the leader. Without a leader, nothing is known to be older.
func OfLeader(l *registry.Leader) Number {
	switch {
	case l == nil:
		return Current
	case l.Release != 0:
		return Number(l.Release)
	case l.Protects, l.Operations, l.OneOffs, l.Backups, l.Mutes:
		return 4
	case l.Releases, l.Overlays, l.Ingress, l.Notifies:
		return 3
	case l.Rollouts, l.Reboots, l.Choices:
		return 2
	}
	return 1
}

// Candidate returns the record with which an engine of this number stands for election.
func (n Number) Candidate(machine registry.MachineID, incarnation string) *registry.Leader {
	l := &registry.Leader{
		Machine: string(machine), Incarnation: incarnation,
		Rollouts: n >= 2, Reboots: n >= 2, Choices: n >= 2,
		Releases: n >= 3, Overlays: n >= 3, Ingress: n >= 3, Notifies: n >= 3,
		Protects: n >= 4, Operations: n >= 4, OneOffs: n >= 4, Backups: n >= 4, Mutes: n >= 4,
	}
	if n >= firstReported {
		l.Release = uint32(n)
	}
	return l
}

// OfReport returns the number of the copy service that has made a report. The service is a process
// of its own, so it can be older than its machine's clusterd until it restarts.
func OfReport(r *registry.DatasetCopy) Number {
	switch {
	case r.GetRelease() != 0:
		return Number(r.Release)
	case r.GetTakesGrants(), r.GetTakesBarriers():
		return 4
	}
	return 3
}

// MarkReport writes this program's number into a report of the copy service.
func MarkReport(r *registry.DatasetCopy) {
	r.Release = uint32(Current)
	r.TakesGrants = true
	r.TakesBarriers = true
}

// LeaderKnowsGrants says whether the leader that has last written a dataset's record has [StandbyLease].
// A number in the record would not tell, because a leader of 0.3 keeps the fields that it doesn't
// know. But that leader takes the holder's address out in its first pass.
func LeaderKnowsGrants(d *registry.Dataset) bool {
	_, hasAddress := d.GetAddresses()[d.GetHolder()]
	return hasAddress
}

// ActiveGrantors are the standbys that may give the holder promises under a record. There are none
// under an older leader, which would promote any standby without asking the others.
func ActiveGrantors(d *registry.Dataset) []string {
	if !LeaderKnowsGrants(d) {
		return nil
	}
	return d.HoldersGrant().GetGrantors()
}
