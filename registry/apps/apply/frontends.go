package apply

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	hostname "github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/network/floating"
)

// frontendCheck judges Route=, Address= and their kin against the rest of the cluster.
type frontendCheck struct {
	*changeSet
	p      *status.Snapshot
	caller control.Caller
	steps  []step
	reader ownership.FrontendReader

	changed  map[unit.Name]*registry.Unit // the records that the steps write
	checked  map[claimedFile]bool         // texts that are good for all instances
	machines []machineAddress             // nil until it is needed
}

type machineAddress struct {
	machine registry.MachineID
	netip.Prefix
}

// checkFrontends refuses the steps whose hosts, certificates and addresses can't work, or are
// taken. It adds the guards that make one of two concurrent claims fail.
func (c *checker) checkFrontends() error {
	p := c.snapshot
	steps := c.steps
	uses := map[unit.Hash]bool{}
	var fresh []*step
	for i := range steps {
		s := &steps[i]
		if _, known := uses[s.file]; !known {
			text := c.text(p.View, s.file)
			uses[s.file] = unit.MayHaveFrontend(text) || bytes.Contains(text, []byte("UpdateOrder"))
		}
		if uses[s.file] && s.bringsNew(p.View) {
			fresh = append(fresh, s)
		}
	}
	if len(fresh) == 0 {
		return nil
	}
	x := frontendCheck{changeSet: c.changeSet, p: p, caller: c.caller, steps: steps, changed: map[unit.Name]*registry.Unit{}, checked: map[claimedFile]bool{},
		reader: ownership.NewFrontendReader(func(h unit.Hash) []byte { return c.text(p.View, h) })}
	for _, s := range steps {
		if s.record != nil {
			x.changed[s.name] = s.record
		}
	}
	if err := x.check(fresh); err != nil {
		return err
	}
	return x.checkRedirects(fresh)
}

func (x *frontendCheck) check(fresh []*step) error {
	var claims ownership.Claims
	adds := false
	for _, s := range fresh {
		if err := x.checkText(s); err != nil {
			return err
		}
		h, has := x.claimant(s.name, s.record)
		if !has {
			continue
		}
		before, _ := x.reader.Stored(x.p.View, s.name)
		if err := x.checkSecrets(s, h, before); err != nil {
			return err
		}
		if err := x.checkAddresses(s, h, before); err != nil {
			return err
		}
		if !h.Adds(before) {
			continue
		}
		precondition, op := ownership.New(x.p.View, nil).Serialize(h.Set)
		s.preconditions = append(s.preconditions, precondition)
		s.touch = append(s.touch, registry.Record{Key: op.Key, Value: op.Value})
		if template, ok := s.name.Template(); ok && len(h.Addresses) == 0 {
			if held, _ := x.reader.Stored(x.p.View, template); !h.Adds(held) {
				continue
			}
		}
		if err := x.refer(s.name, len(h.Hosts)); err != nil {
			return err
		}
		claims.Add(h, func(host hostname.Host) bool {
			return before.Set == h.Set && before.HasHost(host) || x.mayShadow(h.Set, host)
		})
		adds = true
	}
	if !adds {
		return nil // most updates need no look at the other units
	}
	return x.checkOthers(&claims)
}

// claimant is a unit as it will be; false if it will have no frontend.
func (x *frontendCheck) claimant(name unit.Name, record *registry.Unit) (ownership.Claimant, bool) {
	if record.GetTarget() == registry.Target_GONE {
		return ownership.Claimant{}, false
	}
	front, has := x.reader.Of(name, unit.Hash(record.GetFile()))
	set := record.GetSet()
	if template, ok := name.Template(); ok && set == "" && x.changed[template] != nil {
		set = x.changed[template].Set
	} else {
		set = ownership.SetOf(x.p.View, name, set)
	}
	return ownership.Claimant{Name: name, Set: set, Frontend: front}, has
}

// mayShadow says whether the caller may take a host's requests from another set's wildcard. A
// deployer's grant of a wildcard is not enough: the admin may not have thought of that name.
func (x *frontendCheck) mayShadow(set string, host hostname.Host) bool {
	return !x.caller.IsDeployer() || slices.Contains(registry.Lookup[registry.Grant](x.p.View, registry.GrantKey(set)).GetHosts(), string(host))
}

// checkOthers compares the claims with all units, as they will be after the change.
func (x *frontendCheck) checkOthers(claims *ownership.Claims) error {
	for _, s := range x.steps {
		if other, has := x.claimant(s.name, s.record); has {
			if clash, found := claims.Against(other); found {
				return x.refuse(clash)
			}
		}
	}
	for other := range x.reader.Claimants(x.p.View) {
		if x.changed[other.Name] != nil {
			continue
		}
		if template, ok := other.Name.Template(); ok && x.changed[template] != nil && x.ownSet(other.Name) == "" {
			other.Set = x.changed[template].Set // it moves with its template
		}
		if clash, found := claims.Against(other); found {
			return x.refuse(clash)
		}
	}
	return nil
}

func (x *frontendCheck) ownSet(name unit.Name) string {
	return registry.Lookup[registry.Unit](x.p.View, registry.UnitKey(name)).GetSet()
}

func (x *frontendCheck) refuse(clash ownership.Clash) error {
	name := clash.Claimant.Name
	renamed := x.appliedAs(x.p.View)(name, unit.Hash(x.changed[name].File)) != "" && clash.Other.Set != clash.Claimant.Set
	e := clash.Refusal(x.caller.Sees, renamed)
	if clash.Kind == ownership.OtherCertificate {
		return api.BadRequest("%v", &e)
	}
	return api.Refused("%v", &e)
}

// checkText repeats the checks of the file with what the cluster knows of its networks. An instance
// that takes its template's text has not been checked at all.
func (x *frontendCheck) checkText(s *step) error {
	text, key := x.text(x.p.View, s.file), claimedFile{s.name.Prefix(), s.file}
	if x.checked[key] {
		return nil
	}
	loaded, err := container.Load(s.name, text)
	if err != nil {
		return api.BadRequest("%v", err)
	}
	o, err := loaded.File.Options(s.name)
	if err != nil {
		return api.BadRequest("%v", err)
	}
	if errs := loaded.File.CheckRouting(s.name, &o, unit.BackendFacts{IsOverlay: x.mayBeOverlay}); len(errs) > 0 {
		errs[0].Line = loaded.Line(errs[0].Line)
		return api.BadRequest("%v", &errs[0])
	}
	x.checked[key] = !perInstance().Match(descriptionLine().ReplaceAll(text, nil))
	return nil
}

// mayBeOverlay is true for a network that is not submitted yet, too.
func (x *frontendCheck) mayBeOverlay(network unit.Network) bool {
	name := network.Service()
	u := x.changed[name]
	if u == nil {
		u = registry.Lookup[registry.Unit](x.p.View, registry.UnitKey(name))
	}
	return u.GetFile() == "" || u.Target == registry.Target_GONE || x.isOverlay(x.p.View, name, u)
}

// checkSecrets makes sure of the secrets that the routes newly name. The unit's record doesn't list
// them, so its machine doesn't get them, and a new value restarts nothing.
func (x *frontendCheck) checkSecrets(s *step, h, before ownership.Claimant) error {
	checked := map[string]bool{}
	for _, secret := range before.Secrets() {
		checked[secret.Value] = h.Set == before.Set
	}
	for _, secret := range h.Secrets() {
		if x.hidesSecrets || x.assumed[secret.Value] || checked[secret.Value] {
			continue
		}
		if err := x.checkSecret(s, h, secret); err != nil {
			return err
		}
		checked[secret.Value] = true
	}
	return nil
}

func (x *frontendCheck) checkSecret(s *step, h ownership.Claimant, secret unit.AtLine[string]) error {
	rec, set := x.p.View.Get(registry.SecretKey(secret.Value))
	if !set {
		content := "its users first: htpasswd -nB USER"
		if secret == h.Certificate {
			content = "the certificate chain and the key first: cat chain.pem key.pem"
		}
		return api.BadRequest("%s:%d: there is no secret %s; store %s | clusterctl secret set %[3]s", s.name, secret.Line, secret.Value, content)
	}
	if owner := x.p.Secrets.Record(secret.Value).GetSet(); owner != "" && owner != h.Set {
		return api.Refused("%s:%d: the secret %s belongs to another application, whose deployers can change it; use a secret with another name, or apply the unit as part of that application",
			s.name, secret.Line, secret.Value)
	}
	// A removal that looked before this unit named it fails.
	s.preconditions, s.touch = append(s.preconditions, x.p.View.Unchanged(rec.Key)), append(s.touch, rec)
	return nil
}

// checkAddresses refuses a new address that a machine has as its own, or that no machine can have.
func (x *frontendCheck) checkAddresses(s *step, h, before ownership.Claimant) error {
	if len(h.Addresses) == 0 {
		return nil
	}
	stored := registry.Lookup[registry.Unit](x.p.View, registry.UnitKey(s.name))
	was, next := x.providerIn(s.name, unit.Hash(stored.GetFile())), x.providerIn(s.name, s.file)
	if next != was && !next.IsZero() {
		if err := x.checkProvider(s.name, h.Addresses[0].Line, next); err != nil {
			return err
		}
	}
	for _, a := range h.Addresses {
		if before.HasAddress(a.Value) && next.Link == was.Link {
			continue
		}
		if x.machines == nil {
			x.machines = machineAddresses(x.p)
		}
		if what, fix := x.againstAddress(a.Value, next.Link); what != "" {
			return api.BadRequest("%v", &unit.SyntaxError{File: string(h.Name), Line: a.Line, What: what, Fix: fix})
		}
	}
	return nil
}

func (x *frontendCheck) againstAddress(address netip.Prefix, link string) (what, fix string) {
	what = fmt.Sprintf("the address %s is outside the networks of all machines", address.Addr())
	fix = "choose a free address of a network that a machine is on, as ip address shows there; if a provider routes it to the machines, name their link with AddressLink="
	if link != "" {
		what, fix = "", ""
	}
	for _, own := range x.machines {
		switch {
		case own.Addr() == address.Addr():
			return fmt.Sprintf("%s is the own address of the machine %s", address.Addr(), x.p.Called(own.machine)), "choose a free address of that network"
		case what == "", !own.IsValid(), !floating.Fits(address, own.Prefix):
		case address.Bits() < own.Bits() && !own.IsSingleIP():
			what = fmt.Sprintf("Address=%s has a wider prefix than its network, %s", address, own.Masked())
			fix = fmt.Sprintf("write Address=%s/%d", address.Addr(), own.Bits())
		default:
			what, fix = "", ""
		}
	}
	return what, fix
}

// machineAddresses are the machines' own addresses. The prefix of the one by which a machine is
// known in the cluster is not valid: it says nothing of a network.
func machineAddresses(p *status.Snapshot) []machineAddress {
	all := []machineAddress{}
	for m, rec := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		record, _ := registry.Decode[registry.Machine](rec) // one that can't be read has none
		if a, err := netip.ParseAddr(record.GetAddress()); err == nil {
			all = append(all, machineAddress{m, netip.PrefixFrom(a.Unmap(), -1)})
		}
		for _, text := range record.GetAddresses() {
			if own, err := netip.ParsePrefix(text); err == nil {
				all = append(all, machineAddress{m, own})
			}
		}
	}
	return all
}

// noteIngress warns, once, of routes that nothing serves.
func (c *checker) noteIngress() {
	view := c.snapshot.View
	if _, enabled := view.Get(registry.IngressKey); enabled {
		return
	}
	reader := ownership.NewFrontendReader(func(h unit.Hash) []byte { return c.text(view, h) })
	for _, s := range c.steps {
		if front, _ := reader.Of(s.name, s.file); len(front.Hosts) > 0 && s.bringsNew(view) {
			c.notes = append(c.notes, fmt.Sprintf("%s:%d: nothing serves Route= while the ingress is not enabled; an admin enables it with: clusterctl ingress enable", s.name, front.Hosts[0].Line))
			return
		}
	}
}
