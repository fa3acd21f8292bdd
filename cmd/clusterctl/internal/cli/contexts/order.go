package contexts

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/logins"
)

// Memory is what a cluster has answered. None of its text reaches ssh unchecked.
type Memory struct {
	Cluster string                        `json:"cluster"`
	Last    string                        `json:"last"`    // the endpoint that answered last
	Reached map[string]registry.MachineID `json:"reached"` // the machine that answered at each endpoint
	// IsDetour says that Last answered after others had failed. It then stays first without being a
	// control machine: it may be the only one that this computer can reach.
	IsDetour bool             `json:"isDetour,omitempty"`
	Machines []logins.Machine `json:"machines"`
}

func (m Memory) isLastControl() bool {
	return slices.ContainsFunc(m.Machines, func(k logins.Machine) bool { return k.ID == m.Reached[m.Last] && k.Role == logins.Control })
}

// Prefer returns the memory with these machines as the first control machines. After a restore, all
// remembered ones are lost, and none could name them.
func (m Memory) Prefer(control []registry.MachineID) Memory {
	if len(control) == 0 {
		return m
	}
	var first []logins.Machine
	for _, id := range control {
		first = append(first, logins.Machine{ID: id, Role: logins.Control})
	}
	isFirst := func(k logins.Machine) bool { return slices.Contains(control, k.ID) }
	m.Machines = append(first, slices.DeleteFunc(slices.Clone(m.Machines), isFirst)...)
	m.Last = ""
	m.IsDetour = false
	return m
}

// Order returns the endpoints to try: the one that answered last, the control machines, the
// machines that may replace them, and then second guesses.
func (c Context) Order(m Memory) []string {
	candidates := logins.Candidates(m.Machines)
	if len(candidates) == 0 {
		return withFirst(m.Last, c.Configured())
	}
	var control, spares, guesses []string
	last := m.Last
	for _, machine := range candidates {
		ways := c.waysTo(machine, m)
		switch {
		case len(ways) == 0:
		case machine.Role == logins.Control:
			control, guesses = append(control, ways[0]), append(guesses, ways[1:]...)
		default:
			spares = append(spares, ways[0])
		}
	}
	if !m.isLastControl() && !m.IsDetour {
		last = ""
	}
	// The user's own endpoints that were never needed are more likely to work than derived ones.
	untried := slices.DeleteFunc(slices.Clone(c.Endpoints), func(e string) bool { return m.Reached[e] != "" })
	all := distinct(slices.Concat(untried, control, c.Endpoints, spares, guesses))
	if len(all) == 0 {
		all = c.Configured()
	}
	return withFirst(last, all)
}

// waysTo returns the endpoints of a machine, the best first, in the schemes that the user has configured.
func (c Context) waysTo(machine logins.Machine, m Memory) (ways []string) {
	for _, e := range c.Endpoints {
		if m.Reached[e] == machine.ID {
			ways = append(ways, e)
		}
	}
	usesHTTPS := slices.ContainsFunc(c.Endpoints, func(e string) bool { return strings.HasPrefix(e, "https://") })
	if address, err := netip.ParseAddrPort(machine.API); err == nil && usesHTTPS {
		ways = append(ways, "https://"+netip.AddrPortFrom(address.Addr().WithZone(""), address.Port()).String())
	}
	// ssh does not prove a machine's role, so a spare is asked only if the user has added it.
	_, isOwn := c.Logins[machine.ID]
	isTrusted := isOwn || machine.Role != logins.Spare
	if _, _, usesSSH := c.model(m); usesSSH && isTrusted {
		for _, l := range c.LoginsOf(machine, m) {
			ways = append(ways, l.Endpoint())
		}
	}
	return ways
}

// LoginsOf returns the logins that may lead to a machine, the best first.
func (c Context) LoginsOf(machine logins.Machine, m Memory) (all []logins.Login) {
	if own, found := c.ownLogins(m)[machine.ID]; found {
		return []logins.Login{own}
	}
	model, at, hasModel := c.model(m)
	if recorded, err := logins.Parse(machine.Login); err == nil {
		modelRecorded, err := logins.Parse(at.Login)
		sharesAccounts := err == nil && modelRecorded.User == model.User
		recorded.TLS = model.TLS // a certificate works wherever its user can log in
		if sharesAccounts || !hasModel {
			all = append(all, recorded)
		}
		if hasModel {
			recorded.User, recorded.Sudo = model.User, model.Sudo
			all = append(all, recorded)
		}
	}
	if !hasModel {
		return all
	}
	// If m1 is m1.example.org to the user, m2 is probably m2.example.org.
	named, numbered := model, model
	if domain, isNamed := strings.CutPrefix(model.Host+".", at.Hostname+"."); isNamed {
		named.Host = strings.TrimSuffix(machine.Hostname+"."+domain, ".")
		all = append(all, named)
	}
	numbered.Host, _, _ = net.SplitHostPort(machine.API)
	return slices.DeleteFunc(distinct(append(all, numbered)), func(l logins.Login) bool { return l.Check() != nil })
}

// ownLogins returns the user's logins by machine. The empty ID has one whose machine is not known.
func (c Context) ownLogins(m Memory) map[registry.MachineID]logins.Login {
	own := map[registry.MachineID]logins.Login{}
	for _, e := range slices.Backward(c.Endpoints) {
		if l, err := logins.Parse(e); err == nil {
			own[m.Reached[e]] = l
		}
	}
	maps.Copy(own, c.Logins)
	return own
}

// model returns one of the user's logins, from which others are derived, and its machine if that is known.
func (c Context) model(m Memory) (model logins.Login, at logins.Machine, found bool) {
	own := c.ownLogins(m)
	for _, machine := range m.Machines {
		if l, has := own[machine.ID]; has {
			return l, machine, true
		}
	}
	if len(own) == 0 {
		return model, at, false
	}
	return own[slices.Min(slices.Collect(maps.Keys(own)))], at, true
}

// Learn returns the memory with a new list of machines. The model's machine stays in it when it has
// lost its role or left, so that the same logins are derived as before.
func (c Context) Learn(m Memory, machines []logins.Machine) Memory {
	_, before, _ := c.model(m)
	m.Machines = machines
	m.IsDetour = m.IsDetour && !m.isLastControl()
	if _, after, _ := c.model(m); after.ID == "" && before.ID != "" {
		before.Role = logins.Never
		m.Machines = append(slices.Clip(machines), before)
	}
	return m
}

func withFirst(first string, all []string) []string {
	if !slices.Contains(all, first) {
		return all
	}
	return distinct(append([]string{first}, all...))
}

func distinct[T comparable](all []T) (kept []T) {
	for _, one := range all {
		if !slices.Contains(kept, one) {
			kept = append(kept, one)
		}
	}
	return kept
}
