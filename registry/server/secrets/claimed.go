package secrets

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	owners "github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/policy/quota"
	"github.com/clusterd/clusterd/unit"
)

// checkClaim keeps an operator's value from a deployer who was first to use the name.
func (o ownership) checkClaim(name string, old *registry.Secret) error {
	view := o.p.View
	if old == nil || o.caller.IsDeployer() || o.asked != "" {
		return nil
	}
	if o.isPlainlyOf(old.Set, name) {
		return nil // a note says who can read the value
	}
	if old.Set != "" && (owners.IsClaimed(view, old) || owners.IsReservedSecret(view, name)) {
		return api.Refused("the secret %s belongs to the application %s, whose deployers would read this value; if they may, add --set %[2]s; otherwise use another name, or remove theirs first: clusterctl secret rm %[1]s", name, old.Set)
	}
	isDeployed := func(user unit.Name) bool {
		return owners.IsDeployed(view, registry.Lookup[registry.Unit](view, registry.UnitKey(user)).GetSet())
	}
	if i := slices.IndexFunc(o.users[name], isDeployed); old.Claimed && i >= 0 { // an admin has taken it from the set
		return api.Refused("a deployer has created the secret %s, and its unit %s would still get this value; change or destroy that unit first, or use another name", name, o.users[name][i])
	}
	return nil
}

// isPlainlyOf says whether an operator who sets a secret can only mean it for one set: the name
// begins with the set's, fits no other set better, and nothing outside the set relies on it.
func (o ownership) isPlainlyOf(set, name string) bool {
	if set == "" || !owners.IsNamedAfter(name, set) || owners.IsReservedSecret(o.p.View, name) {
		return false
	}
	for end := len(set) + 1; end <= len(name); end++ {
		if longer := name[:end]; owners.IsNamedAfter(name, longer) && o.isKnownSet(longer) {
			return false
		}
	}
	return len(o.usersIn(set, name)) == len(o.users[name])
}

// isKnownSet also finds a set without units, because a set's secrets come before its first release.
func (o ownership) isKnownSet(set string) bool {
	view := o.p.View
	for _, u := range o.p.UnitRecords.Stored() {
		if u.GetSet() == set {
			return true
		}
	}
	for name := range registry.Under[string](view, registry.SecretsPrefix) {
		if registry.Lookup[registry.Secret](view, registry.SecretKey(name)).GetSet() == set {
			return true
		}
	}
	_, hasGrant := view.Get(registry.GrantKey(set))
	return hasGrant || owners.HasDeployers(view, set)
}

// staysClaimed says whether a secret is one that a deployer has named, after the caller has set it.
func (o ownership) staysClaimed(old *registry.Secret) bool {
	if old == nil {
		return o.caller.IsDeployer()
	}
	return old.Set != "" && owners.IsClaimed(o.p.View, old)
}

// checkNewName judges the name of a secret that a deployer creates.
func (o ownership) checkNewName(name, set string, old *registry.Secret) (warnings []string, _ error) {
	if old != nil || !o.caller.IsDeployer() {
		return nil, nil
	}
	if owners.IsReservedSecret(o.p.View, name) {
		return nil, api.Refused("the name %s is reserved for an admin's secret; ask an admin to set it, or use another name, such as %s-%[1]s", name, set)
	}
	if owners.IsNamedAfter(name, set) {
		return nil, nil
	}
	what := fmt.Sprintf("the new secret %s takes a name that others may use later; call it %s-%[1]s", name, set)
	if registry.GrantOf(o.p.View, set).GetIsolated() {
		return nil, api.Refused("%s", what)
	}
	return []string{owners.UntilIsolated(set, what)}, nil
}

// checkRoom refuses a deployer's values beyond the limits of their sets. A value may always be
// replaced by one of its size, since it may have leaked.
func (t *transaction) checkRoom(view registry.View, caller control.Caller, growth map[string]int) error {
	limited := ""
	for _, set := range caller.Sets {
		if growth[set] <= 0 || registry.GrantOf(view, set).GetRecordBytes() == 0 {
			continue
		}
		if err := quota.CheckRecords(view, set, uint64(growth[set]), 0); err != nil {
			return err
		}
		limited = set
	}
	if limited != "" {
		precondition, op := owners.New(view, nil).Serialize(limited)
		t.preconditions, t.ops = append(t.preconditions, precondition), append(t.ops, op)
	}
	return nil
}
