package contexts

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
)

// Memory is what a cluster has answered. None of its text reaches ssh unchecked.
type Memory struct {
	Cluster string                        `json:"cluster"`
	Last    string                        `json:"last"`    // the endpoint that answered last
	Reached map[string]registry.MachineID `json:"reached"` // the machine that answered at each endpoint
	// IsDetour says that Last answered after others had failed. It then stays first without being a
	// control machine: it may be the only one that this computer can reach.
	IsDetour bool                        `json:"isDetour,omitempty"`
	Machines []machinecalls.MachineLogin `json:"machines"`
}

func (m Memory) isLastControl() bool {
	return slices.ContainsFunc(m.Machines, func(k machinecalls.MachineLogin) bool {
		return k.ID == m.Reached[m.Last] && k.Role == machinecalls.RoleControl
	})
}

// Prefer returns the memory with these machines as the first control machines. After a restore, all
// remembered ones are lost, and none could name them.
func (m Memory) Prefer(control []registry.MachineID) Memory {
	if len(control) == 0 {
		return m
	}
	var first []machinecalls.MachineLogin
	for _, id := range control {
		first = append(first, machinecalls.MachineLogin{ID: id, Role: machinecalls.RoleControl})
	}
	isFirst := func(k machinecalls.MachineLogin) bool { return slices.Contains(control, k.ID) }
	m.Machines = append(first, slices.DeleteFunc(slices.Clone(m.Machines), isFirst)...)
	m.Last = ""
	m.IsDetour = false
	return m
}

// Order returns the endpoints to try: the one that answered last, the control machines, the
// machines that may replace them, and then second guesses.
func (c Context) Order(m Memory) []string {
	candidates := machinecalls.LoginCandidates(m.Machines)
	if len(candidates) == 0 {
		return withFirst(m.Last, c.Configured())
	}
	var control, spares, guesses []string
	last := m.Last
	for _, machine := range candidates {
		ways := c.waysTo(machine, m)
		switch {
		case len(ways) == 0:
		case machine.Role == machinecalls.RoleControl:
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
func (c Context) waysTo(machine machinecalls.MachineLogin, m Memory) (ways []string) {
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
	isTrusted := isOwn || machine.Role != machinecalls.RoleSpare
	if _, _, usesSSH := c.model(m); usesSSH && isTrusted {
		for _, l := range c.LoginsOf(machine, m) {
			ways = append(ways, l.Endpoint())
		}
	}
	return ways
}

// LoginsOf returns the logins that may lead to a machine, the best first.
func (c Context) LoginsOf(machine machinecalls.MachineLogin, m Memory) (all []machinecalls.Login) {
	if own, found := c.ownLogins(m)[machine.ID]; found {
		return []machinecalls.Login{own}
	}
	model, at, hasModel := c.model(m)
	if recorded, err := machinecalls.ParseLogin(machine.Login); err == nil {
		modelRecorded, err := machinecalls.ParseLogin(at.Login)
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
	return slices.DeleteFunc(distinct(append(all, numbered)), func(l machinecalls.Login) bool { return l.Check() != nil })
}

// ownLogins returns the user's logins by machine. The empty ID has one whose machine is not known.
func (c Context) ownLogins(m Memory) map[registry.MachineID]machinecalls.Login {
	own := map[registry.MachineID]machinecalls.Login{}
	for _, e := range slices.Backward(c.Endpoints) {
		if l, err := machinecalls.ParseLogin(e); err == nil {
			own[m.Reached[e]] = l
		}
	}
	maps.Copy(own, c.Logins)
	return own
}

// model returns one of the user's logins, from which others are derived, and its machine if that is known.
func (c Context) model(m Memory) (model machinecalls.Login, at machinecalls.MachineLogin, found bool) {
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
func (c Context) Learn(m Memory, machines []machinecalls.MachineLogin) Memory {
	_, before, _ := c.model(m)
	m.Machines = machines
	m.IsDetour = m.IsDetour && !m.isLastControl()
	if _, after, _ := c.model(m); after.ID == "" && before.ID != "" {
		before.Role = machinecalls.RoleNever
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
