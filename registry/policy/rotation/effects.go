package rotation

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/expiry"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Foresee returns what a rotation would leave to people if it began now.
func Foresee(p *status.Snapshot) accesscalls.RotationEffects {
	effects := readable(p.View)
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		if p.Machine(m).State == api.StateDead {
			effects.Machines = append(effects.Machines, p.Called(m))
		}
	}
	for _, person := range people(p) {
		if person.hasAccess {
			effects.People = append(effects.People, person.Name)
		}
	}
	_, effects.IngressRoot = p.View.Get(registry.SiteAuthorityKey)
	return effects
}

// Left returns what the last rotation has left to people, apart from the ingress's root.
func Left(p *status.Snapshot) accesscalls.RotationEffects {
	effects := readable(p.View)
	for _, m := range missed(p) {
		effects.Machines = append(effects.Machines, p.Called(m))
	}
	for _, person := range lockedOut(p) {
		effects.People = append(effects.People, person.Name)
	}
	return effects
}

// readable names all that is sealed.
func readable(view registry.View) accesscalls.RotationEffects {
	effects := accesscalls.RotationEffects{Machines: []string{}, People: []string{}, Secrets: []string{},
		Receivers: []string{}}
	for name := range registry.Under[string](view, registry.SecretsPrefix) {
		if !strings.Contains(name, "/") {
			effects.Secrets = append(effects.Secrets, name)
		}
	}
	for name := range registry.Under[string](view, registry.ReceiversPrefix) {
		effects.Receivers = append(effects.Receivers, name)
	}
	hosts := []string{}
	for rest := range registry.Under[string](view, registry.SiteHostsPrefix) {
		host, _, _ := strings.Cut(rest, "/")
		hosts = append(hosts, host)
	}
	effects.Sites = slices.Compact(hosts)
	return effects
}

func missed(p *status.Snapshot) (all []registry.MachineID) {
	last := lastRotated(p.View)
	for _, m := range slices.Sorted(maps.Keys(last.GetMissed())) {
		if hasMissed(p, last, registry.MachineID(m)) {
			all = append(all, registry.MachineID(m))
		}
	}
	return all
}

// person is somebody with a certificate that has neither expired nor been revoked.
type person struct {
	expiry.Person      // with the rights of the newest one
	hasAccess     bool // one of them is from the present authority
}

// people are sorted by name.
func people(p *status.Snapshot) (all []person) {
	last := lastRotated(p.View)
	for name, rec := range registry.Under[string](p.View, registry.OperatorsPrefix) {
		record, _ := registry.Decode[registry.Operator](rec) // nil has no certificates
		isOver := func(c *registry.OperatorCertificate) bool { return !record.IsValid(c, p.Now) }
		valid := slices.DeleteFunc(slices.Clone(record.GetCertificates()), isOver)
		if len(valid) == 0 {
			continue
		}
		newest := expiry.Person{Name: name, Role: pki.Role(valid[0].Role), Sets: valid[0].Sets}
		current := slices.DeleteFunc(valid, last.HasEnded)
		all = append(all, person{newest, len(current) > 0})
	}
	return all
}

// lockedOut returns the people whose certificates would be valid but for a rotation.
func lockedOut(p *status.Snapshot) []person {
	if lastRotated(p.View) == nil {
		return nil
	}
	return slices.DeleteFunc(people(p), func(who person) bool { return who.hasAccess })
}

// stallTime is how long a phase may take before that is a problem.
const stallTime = 2 * time.Minute

// Problems returns the problems with the cluster's keys, apart from the ingress's root.
func Problems(p *status.Snapshot) []accesscalls.RotationProblem {
	all := []accesscalls.RotationProblem{}
	if r := Current(p.View); r != nil {
		all = append(all, progress(p, r))
	}
	if undone := registry.Lookup[registry.UndoneRotation](p.View, registry.UndoneRotationKey); undone.GetByItself() {
		all = append(all, accesscalls.RotationProblem{Kind: accesscalls.KindUndone, About: "keys", Next: rotateCommand,
			What: "were not replaced, and the rotation is undone: " + undone.Why})
	}
	var removed []string
	for m, rec := range registry.Under[registry.MachineID](p.View, registry.ExposuresPrefix) {
		mark, _ := registry.Decode[registry.Exposure](rec) // nil has no host name
		removed = append(removed, nameOr(mark.GetHostname(), m))
	}
	if len(removed) > 0 {
		all = append(all, accesscalls.RotationProblem{Kind: accesscalls.KindExposed, About: "keys", Next: rotateCommand,
			What: "have left the cluster on the disk of " + phrase.SomeOf(removed) + ", and give full access to whoever reads that disk"})
	}
	for _, m := range missed(p) {
		all = append(all, accesscalls.RotationProblem{Kind: accesscalls.KindMissed, About: p.Called(m), Machine: m,
			What: "was off when the cluster's keys were replaced, and is locked out",
			Next: pki.RejoinAdvice(p.Machine(m).Record.IsWorker())})
	}
	for _, who := range lockedOut(p) {
		all = append(all, accesscalls.RotationProblem{Kind: accesscalls.KindPerson, About: "certificate of " + who.Name,
			What: "has ended with the cluster's old keys",
			Next: who.Advice()})
	}
	return all
}

const rotateCommand = "clusterctl machine rotate-keys"

func nameOr(hostname string, m registry.MachineID) string {
	if hostname == "" {
		return m.Short()
	}
	return hostname
}

// progress describes a rotation that is under way.
func progress(p *status.Snapshot, r *registry.Rotation) accesscalls.RotationProblem {
	problem := accesscalls.RotationProblem{Kind: accesscalls.KindUnderWay, About: "keys", Next: "to follow it: " + rotateCommand}
	problem.What = "are being replaced, " + PhaseWords(r)
	awaited := Awaits(p, r)
	if len(awaited) == 0 {
		return problem
	}
	problem.What += "; that waits for " + Describe(awaited)
	isStalled := p.Now.Sub(time.UnixMilli(r.PhaseUnixMs)) > stallTime
	if isStalled {
		problem.Kind = accesscalls.KindStalled
	}
	isAbsent := func(a Awaited) bool { return a.Absence != "" }
	switch {
	case awaited[0].IsPerson:
		problem.Next = "with that certificate, or as root on a control machine: " + rotateCommand
	case isStalled && slices.ContainsFunc(awaited, isAbsent):
		problem.Next = "bring the machine back, or if it is permanently gone: clusterctl machine remove"
	case isStalled:
		problem.Next = "on " + awaited[0].Name + ": journalctl -u clusterd"
	}
	return problem
}
