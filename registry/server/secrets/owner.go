package secrets

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/policy/visibility"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// ownership decides which set a secret belongs to, and whether a caller may set it.
type ownership struct {
	p      *status.Snapshot
	caller control.Caller
	asked  string                 // the set that the caller named; empty: none
	users  map[string][]unit.Name // by secret
}

func newOwnership(p *status.Snapshot, caller control.Caller, asked string) ownership {
	return ownership{p, caller, asked, p.Secrets.Users()}
}

// ownerOf returns the set of a secret after the caller has set it. old is nil for a new secret.
func (o ownership) ownerOf(name string, old *registry.Secret) (string, error) {
	if o.asked != "" && !o.caller.Sees(o.asked) {
		return "", api.Refused("your certificate is not for the application %s; it is for %s", o.asked, strings.Join(o.caller.Sets, ", "))
	}
	if o.caller.IsDeployer() && seesAll(o.p, o.caller, o.users[name]...) && o.isForBackups(name, old) {
		return "", api.Refused("the secret %s is for backups, so only an operator can set it; ask one, or use another name", name)
	}
	if err := o.checkClaim(name, old); err != nil {
		return "", err
	}
	if old != nil && o.caller.Sees(old.Set) && (o.asked == "" || o.asked == old.Set) {
		if !seesAll(o.p, o.caller, o.users[name]...) {
			return "", sharedError(o.p, o.caller, name, o.users[name])
		}
		return old.Set, nil
	}
	owner, err := o.newOwner(name)
	if err != nil || owner == "" {
		return "", err
	}
	full, users := owner+"-"+name, o.users[name]
	switch {
	case len(o.usersIn(owner, name)) == 0 && len(o.usersIn(owner, full)) > 0:
		return "", api.BadRequest("no unit of the application %s names %s; you probably mean %s, the name that apply --as gives it: clusterctl secret set %s", owner, name, full, full)
	case old != nil:
		return "", api.Refused("the secret %s exists, and does not belong to the application %s; use another name, or have an admin change its application: clusterctl grant --set %s --secret %s", name, owner, owner, name)
	case len(o.usersIn(owner, name)) < len(users):
		return "", api.Refused("a unit outside the application %s names %s, and would get this value; use another name, such as %s", owner, name, full)
	case o.caller.IsDeployer() && o.reserved(name, owner):
		return "", api.Refused("the name %s begins with the prefix of another application; use another name, such as %s", name, full)
	}
	return owner, nil
}

// newOwner is the set that a secret gets when the caller creates it.
func (o ownership) newOwner(name string) (string, error) {
	sets := o.caller.Sets
	switch {
	case o.asked != "" || !o.caller.IsDeployer():
		return o.asked, nil
	case len(sets) == 1:
		return sets[0], nil
	}
	owner := ""
	for _, set := range sets {
		if strings.HasPrefix(name, set+"-") && len(set) > len(owner) {
			owner = set
		}
	}
	if owner == "" {
		return "", api.BadRequest("say which of your applications the secret %s belongs to, with --set: %s", name, strings.Join(sets, ", "))
	}
	return owner, nil
}

// reserved reports whether a name is one that apply --as would give to a secret of a set that is
// not the caller's. Such a set has its name in front of its units' names.
func (o ownership) reserved(name, owner string) bool {
	for user, u := range o.p.UnitRecords.Stored() {
		prefix := u.GetSet() + "-"
		if !o.caller.Sees(u.GetSet()) && strings.HasPrefix(name, prefix) && strings.HasPrefix(string(user), prefix) &&
			(len(u.GetSet()) > len(owner) || !strings.HasPrefix(name, owner+"-")) {
			return true
		}
	}
	return false
}

// usersIn are the units of a set that name a secret.
func (o ownership) usersIn(set, name string) []unit.Name {
	return slices.DeleteFunc(slices.Clone(o.users[name]), visibility.New(o.p.View, []string{set}).Hides)
}

// notes say what the caller may not expect of a secret that it sets.
func (o ownership) notes(name, owner string) (notes []string) {
	if owner != "" && o.asked == "" && !o.caller.IsDeployer() {
		notes = append(notes, fmt.Sprintf("the secret %s belongs to the application %s, whose deployers can use and change it", name, owner))
	}
	if len(o.users[name]) > 0 {
		return notes
	}
	if owner != "" && !strings.HasPrefix(name, owner+"-") && len(o.p.Apps.Units(owner)) == 0 {
		return append(notes, fmt.Sprintf("if you apply the application with --as %s, its units name this secret %s-%s; in that case set it under that name", owner, owner, name))
	}
	var meant []string
	for full, users := range o.users {
		set, prefixed := strings.CutSuffix(full, "-"+name)
		if prefixed && len(users) > 0 && o.caller.Sees(set) && o.p.Secrets.Record(full) == nil &&
			len(o.usersIn(set, full)) > 0 {
			meant = append(meant, full)
		}
	}
	if slices.Sort(meant); len(meant) > 0 {
		notes = append(notes, fmt.Sprintf("no unit names %s; you probably mean %s, which units name and which is not set", name, strings.Join(meant, " or ")))
	}
	return notes
}

// seesAll reports whether all these units exist for a caller.
func seesAll(p *status.Snapshot, caller control.Caller, units ...unit.Name) bool {
	if !caller.IsDeployer() {
		return true
	}
	own := visibility.New(p.View, caller.Sets)
	return !slices.ContainsFunc(units, own.Hides)
}

// sharedError refuses a deployer's change of a secret that others depend on.
func sharedError(p *status.Snapshot, caller control.Caller, name string, users []unit.Name) error {
	if i := slices.IndexFunc(users, visibility.New(p.View, caller.Sets).Detached); i >= 0 {
		return visibility.DetachedError(users[i])
	}
	return api.Refused("a unit outside your applications names the secret %s too, so only an operator can change it; ask one, or use a secret with another name", name)
}
