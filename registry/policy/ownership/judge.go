package ownership

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/confine"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// Judge returns each line of a unit that a deployer of its set may not use. content is as for
// confine.Check. A refusal says that something is not the set's, and never whose it is.
func (l *Ledger) Judge(m Member, content func(unit.Hash) []byte) []unit.SyntaxError {
	result := confine.Check(m.Name, m.Text, content)
	refused, held := result.Refused, l.heldBefore(m)
	for _, need := range result.Needs {
		what, fix := l.judge(m, need, held)
		said := func(e unit.SyntaxError) bool { return e.Line == need.Line && (e.Line != 0 || e.What == what) }
		if what != "" && !slices.ContainsFunc(refused, said) {
			refused = append(refused, unit.SyntaxError{File: string(m.Name), Line: need.Line, What: what, Fix: fix})
		}
	}
	if !l.running {
		refused = slices.Concat(refused, l.judgeRoutes(m, result.Routes), l.judgeIsolation(m, result))
	}
	if l.exceedsOverlays(m) {
		refused = append(refused, unit.SyntaxError{
			File: string(m.Name), What: fmt.Sprintf("the application %s would have more than %d overlay networks, the limit for a deployer", m.Set, overlaysMax),
			Fix: "let units share a network, or destroy one that is unused",
		})
	}
	slices.SortStableFunc(refused, func(a, b unit.SyntaxError) int { return cmp.Compare(a.Line, b.Line) })
	return refused
}

// JudgeRunning returns the lines that give a running container more than a deployer's may have.
// What a program inside it can't use, such as its backups and its access rules, does not count.
func JudgeRunning(view registry.View, m Member) []unit.SyntaxError {
	l := New(view, nil)
	l.running = true
	return l.Judge(m, view.File)
}

// heldBefore returns what a unit already uses in its set. It keeps those names even if an operator
// has given them to another unit since, and most updates need no look at the other units.
func (l *Ledger) heldBefore(m Member) []confine.Claim {
	if name, text := l.textBefore(m); text != nil {
		return confine.Holds(name, text)
	}
	return nil
}

// textBefore returns the text that a unit has in its set, and whose it is; nil if it has none.
func (l *Ledger) textBefore(m Member) (unit.Name, []byte) {
	names := []unit.Name{m.Name}
	if template, ok := m.Name.Template(); ok {
		names = append(names, template) // a new instance has the names of its template
	}
	for _, name := range names {
		if u := registry.Lookup[registry.Unit](l.view, registry.UnitKey(name)); u.GetSet() == m.Set && u.GetTarget() != registry.Target_GONE {
			return name, l.view.File(unit.Hash(u.GetFile()))
		}
	}
	return m.Name, nil
}

// judge says why a need is not the set's; what is empty if it is.
func (l *Ledger) judge(m Member, need confine.Need, held []confine.Claim) (what, fix string) {
	switch need.Kind {
	case confine.Label, confine.Container, confine.Network:
		if slices.Contains(held, need.Claim) || !l.isTaken(m, need.Claim) {
			return "", ""
		}
		return fmt.Sprintf("the %s %s is taken", need.Kind, need.Name), "choose another name"
	case confine.Prefix:
		if need.Name == m.Set {
			return "", ""
		}
		return fmt.Sprintf("AppliedAs=%s is not the unit's application, %s", need.Name, m.Set), "leave it out: clusterctl apply --as adds it"
	case confine.Volume:
		return l.judgeVolumes(m, need.Name)
	case confine.Unit, confine.VolumeFile, confine.NetworkFile:
		return l.judgeUnit(m, need)
	case confine.Copies, confine.Backup, confine.DataMax, confine.DataFree:
		return l.judgeData(m, need)
	case confine.Priority:
		if l.running || l.hasPriority(m, need.Claim) {
			return "", ""
		}
		return confine.PriorityRefusal()
	case confine.Secret:
		if l.isForBackups(m.Set, need.Name) {
			return fmt.Sprintf("the secret %s has the password of backups, which a deployer's container may not read", need.Name), "use a secret with another name"
		}
		if l.assumed[need.Name] || registry.Lookup[registry.Secret](l.view, registry.SecretKey(need.Name)).GetSet() == m.Set {
			return "", ""
		}
		return fmt.Sprintf("the application %s has no secret %s", m.Set, need.Name), fmt.Sprintf("set it first: clusterctl secret set --set %s %s", m.Set, need.Name)
	case confine.Port:
		if r, isGuarded := l.guardedPort(m.Set, need.Ports); isGuarded && !need.IsRoute {
			return fmt.Sprintf("the published port %s would lack %s, which an admin requires", need.Name, r.Guards),
				fmt.Sprintf("write Route=%s %s instead", r.Route, r.Guards)
		}
		if registry.Lookup[registry.Grant](l.view, registry.GrantKey(m.Set)).Covers(need.Ports) {
			return "", ""
		}
		return fmt.Sprintf("the port %s is not granted to the application %s", need.Name, m.Set),
			fmt.Sprintf("ask an admin to run: clusterctl grant --set %s --port %s", m.Set, need.Name)
	case confine.Host, confine.Address:
		if g := registry.Lookup[registry.Grant](l.view, registry.GrantKey(m.Set)); need.Kind == confine.Host && g.CoversHost(route.Host(need.Name)) ||
			need.Kind == confine.Address && slices.Contains(g.GetAddresses(), need.Name) {
			return "", ""
		}
		return fmt.Sprintf("the %s %s is not granted to the application %s", need.Kind, need.Name, m.Set),
			fmt.Sprintf("ask an admin to run: clusterctl grant --set %s --%s %s", m.Set, need.Kind, appcalls.Quoted(need.Name))
	}
	return fmt.Sprintf("a deployer may not use the %s %s", need.Kind, need.Name), "leave it out"
}

// hasPriority says whether an operator has given a unit or its template this priority.
func (l *Ledger) hasPriority(m Member, asked confine.Claim) bool {
	name, text := l.textBefore(m)
	return slices.ContainsFunc(confine.Check(name, text, l.view.File).Needs, func(need confine.Need) bool { return need.Claim == asked })
}

// isTaken says whether a name is in use outside a unit's set, or would attract what is outside.
func (l *Ledger) isTaken(m Member, name confine.Claim) bool {
	// A unit that requires one of this name would start the deployer's.
	if l.usedOutside(m.Set, name) || name == confine.LabelOf(m.Name) && l.usedOutside(m.Set, confine.Claim{Kind: confine.Unit, Name: string(m.Name)}) {
		return true
	}
	// A set that was applied with --as has all names with its prefix. The longest prefix decides.
	for end := len(name.Name) - 1; end > 0 && name.Name[:end] != m.Set; end-- {
		if name.Name[end] == '-' && l.usedOutside(m.Set, confine.Claim{Kind: confine.Prefix, Name: name.Name[:end]}) {
			return true
		}
	}
	return false
}

func (l *Ledger) judgeVolumes(m Member, volumes ...string) (what, fix string) {
	const ask = "ask an admin to run: clusterctl grant --set %s --%s %s"
	for _, volume := range volumes {
		switch {
		case l.mayUseVolume(m.Set, volume):
		case !isExternalTo(m, volume):
			return fmt.Sprintf("the volume %s does not belong to the application %s", volume, m.Set),
				"choose another name, or " + fmt.Sprintf(ask, m.Set, "volume", volume)
		case !slices.Contains(registry.GrantOf(l.view, m.Set).GetExternalVolumes(), volume):
			return fmt.Sprintf("the external volume %s is not granted to the application %s", volume, m.Set),
				fmt.Sprintf(ask, m.Set, "external-volume", volume)
		}
	}
	return "", ""
}

// judgeUnit allows a unit of the set. An instance must exist, or come with the change: only then
// is it judged.
func (l *Ledger) judgeUnit(m Member, need confine.Need) (what, fix string) {
	name, set := unit.Name(need.Name), m.Set
	named := l.member(name)
	if template, ok := name.Template(); ok && l.member(template).Text != nil && l.member(template).Set == set {
		if named.Text == nil {
			return fmt.Sprintf("the instance %s does not exist, and is not created automatically for a deployer's unit", name),
				fmt.Sprintf("write Instances= in [X-Cluster] of %s, or create it first: clusterctl submit %s", template, name)
		}
		if named.Set == "" && l.detached[m.Name] {
			named.Set = set
		}
	}
	switch {
	case named.Text == nil || named.Set != set:
		return fmt.Sprintf("%s is not a unit of the application %s", name, set), "name only the application's own units"
	case need.Kind == confine.VolumeFile:
		return l.judgeVolumes(named, volumesOf(named)...)
	}
	return "", ""
}

// Serialize returns an access rule and a write for the transaction of a judged change. Names have no
// records that could be guarded, so of two deployers who take one name at once, this makes one
// fail and be judged again.
func (l *Ledger) Serialize(set string) (registry.Precondition, registry.Op) {
	rec, _ := l.view.Get(registry.LastClaimKey)
	return registry.Precondition{Key: registry.LastClaimKey, Modified: rec.Modified},
		registry.Op{Key: registry.LastClaimKey, Value: registry.Encode(&registry.Owner{Set: set})}
}

// MarkDeployed returns the write, if one is needed, which notes that a set has a deployer's text.
func (l *Ledger) MarkDeployed(set string) []registry.Op {
	if IsDeployed(l.view, set) {
		return nil
	}
	return []registry.Op{{Key: registry.DeployedKey(set), Value: registry.Encode(&registry.Owner{Set: set})}}
}

// IsDeployed says whether a deployer has ever given a text to a unit of a set.
func IsDeployed(view registry.View, set string) bool {
	_, deployed := view.Get(registry.DeployedKey(set))
	return deployed
}
