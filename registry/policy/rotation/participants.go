package rotation

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/status"
)

// Current returns the rotation that is under way; nil if there is none.
func Current(view registry.View) *registry.Rotation {
	return registry.Lookup[registry.Rotation](view, registry.RotationKey)
}

// ReportKeyOf returns the key of a caller's report during a rotation. It refuses a certificate whose
// public key was not on record, since the old authority may have left the cluster.
func ReportKeyOf(view registry.View, id pki.Identity, cert *x509.Certificate) (string, error) {
	key := registry.KeyReportKey(registry.MachineID(id.Name))
	if id.Role.IsPerson() {
		key = registry.CallerReportKey
	}
	recorded := registry.Lookup[registry.KeyReport](view, key).GetKeySha256()
	if cert == nil || recorded != pki.KeyPin(cert) {
		return "", api.Refused("the cluster's keys are being replaced, and the key of %s was not on record when that began; "+
			"try again after the rotation", id.Name)
	}
	return key, nil
}

// Admit returns what puts the key of a machine on record that joins during a rotation.
func Admit(view registry.View, m registry.MachineID, cert *x509.Certificate) []registry.Op {
	if Current(view) == nil {
		return nil
	}
	report := &registry.KeyReport{KeySha256: pki.KeyPin(cert)}
	return []registry.Op{{Key: registry.KeyReportKey(m), Value: registry.Encode(report)}}
}

// ordered returns the keys that everybody is to hold in the rotation's phase.
func ordered(r *registry.Rotation) accesscalls.RotationOrder {
	order := accesscalls.RotationOrder{Rotation: accesscalls.RotationID(r.BegunUnixMs), Active: r.To}
	switch r.Phase {
	case registry.RotationPhase_TRUST_BOTH:
		order.Active = r.From
		order.Other = r.To
	case registry.RotationPhase_USE_NEW:
		order.Other = r.From
	}
	return order
}

// OrderFor returns the order for a machine, or for the person who has begun the rotation if m is empty.
func OrderFor(p *status.Snapshot, r *registry.Rotation, m registry.MachineID) accesscalls.RotationOrder {
	order := ordered(r)
	if r.To == "" {
		isSource := string(m) == r.Source
		return accesscalls.RotationOrder{Rotation: order.Rotation, Make: isSource, Wait: !isSource}
	}
	order.Wait = runsEtcd(p.View, m) && !isTurnOf(p, r, m)
	return order
}

// etcdMachines are the control machines, and the machine with the copy of the registry; sorted.
func etcdMachines(view registry.View) (all []registry.MachineID) {
	for m := range registry.Under[registry.MachineID](view, registry.MembersPrefix) {
		all = append(all, m)
	}
	if m := registry.Lookup[registry.Learner](view, registry.LearnerKey).GetMachine(); m != "" {
		all = append(all, registry.MachineID(m))
	}
	// A removed machine's member can outlast its record by some seconds.
	all = slices.DeleteFunc(all, func(m registry.MachineID) bool { return !isRegistered(view, m) })
	slices.Sort(all)
	return slices.Compact(all)
}

func isRegistered(view registry.View, m registry.MachineID) bool {
	_, found := view.Get(registry.MachineKey(m))
	return found
}

func runsEtcd(view registry.View, m registry.MachineID) bool {
	return slices.Contains(etcdMachines(view), m)
}

// isDown reports whether an etcd machine is absent, or has a member that does not vote.
func isDown(p *status.Snapshot, m registry.MachineID) bool {
	return !p.Machine(m).Reachable() || p.MemberDown(m)
}

// isTurnOf reports whether a machine may restart its etcd member now. Only one does at a time, and
// none while another is down. An undo does not wait for an absent machine, which may be its very cause.
func isTurnOf(p *status.Snapshot, r *registry.Rotation, m registry.MachineID) bool {
	if isDown(p, m) {
		return true
	}
	var due []registry.MachineID
	for _, other := range etcdMachines(p.View) {
		switch {
		case isDown(p, other) && r.Undone == "":
			return false
		case !isDown(p, other) && !hasReported(p.View, r, other, true):
			due = append(due, other)
		}
	}
	return len(due) == 0 || due[0] == m
}

func hasReported(view registry.View, r *registry.Rotation, m registry.MachineID, needsKeys bool) bool {
	report := registry.Lookup[registry.KeyReport](view, registry.KeyReportKey(m))
	return isMet(r, report) && (report.HasKeys || !needsKeys)
}

// predatesUndo reports whether a report is from before machines were ordered back to the old keys. Such a
// report looks like that order's result, although its machine may have begun to seal with the new keys.
func predatesUndo(view registry.View, r *registry.Rotation, key string) bool {
	report, _ := view.Get(key)
	order, _ := view.Get(registry.RotationKey)
	return r.Undone != "" && r.Phase == registry.RotationPhase_USE_NEW && report.Modified < order.Modified
}

func isMet(r *registry.Rotation, report *registry.KeyReport) bool {
	return r.To != "" && ordered(r).IsMet(pki.Holding{Active: report.GetActive(), Other: report.GetOther()})
}

// indispensable returns the machines that no rotation may leave behind, each with the reason. A holder
// that is only cut off from the control machines still serves its volumes, together with its standbys.
func indispensable(view registry.View) map[registry.MachineID]string {
	why := map[registry.MachineID]string{}
	for name, rec := range registry.Under[string](view, registry.DatasetsPrefix) {
		dataset, _ := registry.Decode[registry.Dataset](rec) // nil has no holder
		holder := registry.MachineID(dataset.GetPrimary())
		if isRegistered(view, holder) && !dataset.GetRemoved() {
			why[holder] = cmp.Or(why[holder], "holds the volume "+name)
		}
	}
	for _, m := range etcdMachines(view) {
		why[m] = "has a copy of the cluster store"
	}
	return why
}

// Awaited is a machine or a person that has not reported the rotation's phase.
type Awaited struct {
	Name     string
	IsPerson bool
	Absence  string // why an absent machine is awaited; empty: it answers
}

func (a Awaited) String() string {
	switch {
	case a.IsPerson:
		return "the clusterctl of " + a.Name
	case a.Absence != "":
		return fmt.Sprintf("%s, which %s", a.Name, a.Absence)
	}
	return a.Name
}

// Awaits returns all who keep the rotation in its phase.
func Awaits(p *status.Snapshot, r *registry.Rotation) (all []Awaited) {
	needed := indispensable(p.View)
	if r.Phase == registry.RotationPhase_DROP_OLD && r.Undone != "" {
		needed = nil // the keys that go were never exposed, and an absent machine drops them when it returns
	}
	etcd := etcdMachines(p.View)
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		info := p.Machine(m)
		isInDoubt := info.Reachable() && predatesUndo(p.View, r, registry.KeyReportKey(m))
		if hasReported(p.View, r, m, slices.Contains(etcd, m)) && !isInDoubt {
			continue
		}
		switch {
		case info.Reachable():
			all = append(all, Awaited{Name: p.Called(m)})
		case needed[m] != "":
			all = append(all, Awaited{Name: p.Called(m), Absence: fmt.Sprintf("is %s and %s", info.State, needed[m])})
		case info.State != api.StateDead: // it may only be rebooting
			all = append(all, Awaited{Name: p.Called(m), Absence: "is " + info.State})
		}
	}
	caller := registry.Lookup[registry.KeyReport](p.View, registry.CallerReportKey)
	if caller != nil && r.Phase != registry.RotationPhase_DROP_OLD && !isMet(r, caller) {
		all = append(all, Awaited{Name: caller.Name, IsPerson: true})
	}
	return all
}

// Note returns the step that records a report under a key from [ReportKeyOf]. If the report brings the
// pin of the new keys, r has that afterwards.
func Note(
	view registry.View, r *registry.Rotation, key string, m registry.MachineID, in accesscalls.RotationReport,
) Step {
	step := Step{Preconditions: []registry.Precondition{view.Unchanged(registry.RotationKey), view.Unchanged(key)}}
	isMade := string(m) == r.Source && int64(in.MadeFor) == r.BegunUnixMs
	if r.To == "" && isMade {
		r.To = in.Made
		step.Ops = append(step.Ops, registry.Op{Key: registry.RotationKey, Value: registry.Encode(r)})
	}
	report := registry.Lookup[registry.KeyReport](view, key)
	recorded := pki.Holding{Active: report.Active, Other: report.Other, HasKeys: report.HasKeys}
	if in.InForce != recorded || predatesUndo(view, r, key) {
		report.Active = in.InForce.Active
		report.Other = in.InForce.Other
		report.HasKeys = in.InForce.HasKeys
		step.Ops = append(step.Ops, registry.Op{Key: key, Value: registry.Encode(report)})
	}
	return step
}
