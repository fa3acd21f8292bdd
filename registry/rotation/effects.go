package rotation

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rekey"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/phrase"
)

// Foresee returns what a rotation would leave to people if it began now.
func Foresee(p *status.Snapshot) rekey.Effects {
	effects := readable(p.View)
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		if p.Machine(m).State == api.StateDead {
			effects.Machines = append(effects.Machines, p.Called(m))
		}
	}
	for name, certificates := range unrevoked(p) {
		if slices.ContainsFunc(certificates, isCurrent(p.View)) {
			effects.People = append(effects.People, name)
		}
	}
	slices.Sort(effects.People)
	_, effects.IngressRoot = p.View.Get(registry.SiteAuthorityKey)
	return effects
}

// Left returns what the last rotation has left to people, apart from the ingress's root.
func Left(p *status.Snapshot) rekey.Effects {
	effects := readable(p.View)
	for _, m := range missed(p) {
		effects.Machines = append(effects.Machines, p.Called(m))
	}
	effects.People = append(effects.People, lockedOut(p)...)
	return effects
}

// readable names all that is sealed.
func readable(view registry.View) rekey.Effects {
	effects := rekey.Effects{Machines: []string{}, People: []string{}, Secrets: []string{}, Receivers: []string{}}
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

// unrevoked returns each person's certificates that have neither expired nor been revoked.
func unrevoked(p *status.Snapshot) map[string][]*registry.OperatorCertificate {
	all := map[string][]*registry.OperatorCertificate{}
	for name, rec := range registry.Under[string](p.View, registry.OperatorsPrefix) {
		person, _ := registry.Decode[registry.Operator](rec) // nil has no certificates
		for _, c := range person.GetCertificates() {
			if c.ExpiresUnixMs > p.Now.UnixMilli() && c.IssuedUnixMs > person.RevokedUnixMs {
				all[name] = append(all[name], c)
			}
		}
	}
	return all
}

// isCurrent returns a test of whether a person's certificate is from the present authority.
func isCurrent(view registry.View) func(*registry.OperatorCertificate) bool {
	last := lastRotated(view)
	return func(c *registry.OperatorCertificate) bool {
		return last == nil || c.AuthorityKeyId == last.AuthorityKeyId
	}
}

// lockedOut returns the people whose certificates would be valid but for a rotation; sorted.
func lockedOut(p *status.Snapshot) (names []string) {
	if lastRotated(p.View) == nil {
		return nil
	}
	current := isCurrent(p.View)
	for name, certificates := range unrevoked(p) {
		if !slices.ContainsFunc(certificates, current) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// stallTime is how long a phase may take before that is a problem.
const stallTime = 2 * time.Minute

// Problems returns the problems with the cluster's keys, apart from the ingress's root.
func Problems(p *status.Snapshot) []rekey.Problem {
	all := []rekey.Problem{}
	r := Current(p.View)
	if r != nil && p.Now.Sub(time.UnixMilli(r.PhaseUnixMs)) > stallTime {
		all = append(all, stalled(p, r)...)
	}
	if undone := registry.Lookup[registry.UndoneRotation](p.View, registry.UndoneRotationKey); undone.GetByItself() {
		all = append(all, rekey.Problem{Kind: rekey.KindUndone, About: "keys", Next: rotateCommand,
			What: "were not replaced, and the rotation is undone: " + undone.Why})
	}
	var removed []string
	for m, rec := range registry.Under[registry.MachineID](p.View, registry.ExposuresPrefix) {
		mark, _ := registry.Decode[registry.Exposure](rec) // nil has no host name
		removed = append(removed, nameOr(mark.GetHostname(), m))
	}
	if len(removed) > 0 {
		all = append(all, rekey.Problem{Kind: rekey.KindExposed, About: "keys", Next: rotateCommand,
			What: "have left the cluster on the disk of " + phrase.SomeOf(removed) + ", and give full access to whoever reads that disk"})
	}
	for _, m := range missed(p) {
		all = append(all, rekey.Problem{Kind: rekey.KindMissed, About: p.Called(m), Machine: m,
			What: "was off when the cluster's keys were replaced, and is locked out",
			Next: pki.RejoinAdvice(p.Machine(m).Record.IsWorker())})
	}
	for _, name := range lockedOut(p) {
		all = append(all, rekey.Problem{Kind: rekey.KindPerson, About: "certificate of " + name,
			What: "has ended with the cluster's old keys",
			Next: fmt.Sprintf("on a control machine: clusterd operator %s; or clusterctl operator revoke %[1]s", name)})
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

func stalled(p *status.Snapshot, r *registry.Rotation) []rekey.Problem {
	awaited := Awaits(p, r)
	if len(awaited) == 0 {
		return nil
	}
	problem := rekey.Problem{Kind: rekey.KindStalled, About: "keys",
		What: "are being replaced, which waits for " + Describe(awaited)}
	isAbsent := func(a Awaited) bool { return a.Absence != "" }
	switch {
	case slices.ContainsFunc(awaited, isAbsent):
		problem.Next = "bring the machine back, or if it is permanently gone: clusterctl machine remove"
	case awaited[0].IsPerson:
		problem.Next = "with that certificate, or as root on a control machine: " + rotateCommand
	default:
		problem.Next = "on " + awaited[0].Name + ": journalctl -u clusterd"
	}
	return []rekey.Problem{problem}
}
