package bridge

import (
	"errors"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"

	"github.com/clusterd/clusterd/agent/network"
)

// inboundOf looks at the firewall and the cluster, if some port has no address.
func inboundOf(live []network.Record) (in network.Inbound) {
	isUnaddressed := func(f network.Forward) bool { return f.Unaddressed }
	mayObey := false
	for _, r := range live {
		switch {
		case r.Pending, !slices.ContainsFunc(r.Ports, isUnaddressed):
		case network.SystemPorts.IsOpen(r.Unit):
			in.Open = append(in.Open, r.Unit)
		default:
			mayObey = true
		}
	}
	if !mayObey {
		return network.Inbound{}
	}
	firewall, err := readInput()
	// A copy comes in by our cable, which would take it past a forward rule that names the real link.
	judgesByInput := firewall.deniesSome && !firewall.forwardsByLink
	in.Filters = err != nil || firewall.deniesByDefault || judgesByInput
	in.Machines = slices.Compact(slices.Sorted(maps.Values(network.SystemPorts.Machines())))
	return in
}

// DeniesByDefault reports whether the machine's firewall refuses the incoming IPv4 connections for which it
// has no rule.
func DeniesByDefault() (bool, error) {
	firewall, err := readInput()
	return firewall.deniesByDefault, err
}

// input is what the machine's firewall does with incoming IPv4 connections.
type input struct {
	deniesByDefault bool // also if we can't read its rules; the other fields may then be unset
	deniesSome      bool
	forwardsByLink  bool // a forward rule denies packets by the link on which they came in
}

func readInput() (found input, err error) {
	legacy, _ := os.ReadFile("/proc/thread-self/net/ip_tables_names") // missing without the module
	var c nftables.Conn
	_, firewalldErr := c.ListTableOfFamily("firewalld", nftables.TableFamilyINet)
	found.deniesByDefault = firewalldErr == nil || slices.Contains(strings.Fields(string(legacy)), "filter")
	chains, err := foreignChains(&c)
	for _, f := range chains {
		if f.Table.Family != nftables.TableFamilyIPv6 && !found.deniesByDefault {
			err = errors.Join(err, found.add(f))
		}
	}
	return found, err
}

func (in *input) add(f foreignChain) error {
	if !f.forwards() && f.dropsByPolicy() {
		in.deniesByDefault = true
		return nil
	}
	rules, err := f.rules()
	if err != nil {
		return err
	}
	all, err := withCalled(rules)
	if err != nil {
		return err
	}
	if f.forwards() {
		in.forwardsByLink = in.forwardsByLink || slices.ContainsFunc(all, deniesByLink)
		return nil
	}
	in.deniesSome = in.deniesSome || slices.ContainsFunc(all, mayDeny)
	_, in.deniesByDefault, err = ending(rules)
	return err
}

// mayDeny also counts a rule that takes its verdict from a map.
func mayDeny(r *nftables.Rule) bool {
	return slices.ContainsFunc(r.Exprs, func(e expr.Any) bool {
		lookup, isLookup := e.(*expr.Lookup)
		isVerdictMap := isLookup && lookup.IsDestRegSet && lookup.DestRegister == 0
		return isDenial(e) || isVerdictMap
	})
}

// deniesByLink does not count a rule for all links but one, such as docker's.
func deniesByLink(r *nftables.Rule) bool {
	for i := 1; i < len(r.Exprs); i++ {
		meta, isMeta := r.Exprs[i-1].(*expr.Meta)
		test, isTest := r.Exprs[i].(*expr.Cmp)
		readsLink := isMeta && (meta.Key == expr.MetaKeyIIFNAME || meta.Key == expr.MetaKeyIIF)
		if readsLink && (!isTest || test.Op == expr.CmpOpEq) {
			return mayDeny(r)
		}
	}
	return false
}

func (o *objects) addFirewalled(c *nftables.Conn, t *nftables.Table, r network.Ruleset) error {
	var ports, machines []nftables.SetElement
	for _, target := range r.Firewalled() {
		key := append([]byte{protocol(target.Protocol), 0, 0, 0}, port(target.Port)...)
		ports = append(ports, nftables.SetElement{Key: key})
	}
	if len(ports) == 0 {
		return nil
	}
	for _, address := range r.Inbound.Machines {
		machines = append(machines, nftables.SetElement{Key: address.Bytes()})
	}
	byPort := nftables.MustConcatSetType(nftables.TypeInetProto, nftables.TypeInetService)
	o.firewalled = &nftables.Set{Table: t, Name: "firewalled", KeyType: byPort}
	o.machines = &nftables.Set{Table: t, Name: "machines", KeyType: nftables.TypeIPAddr}
	return errors.Join(addSet(c, o.firewalled, ports), addSet(c, o.machines, machines))
}

// makeAdmitLink makes the cable for the packets that the firewall has admitted. It stays until the bridge goes.
func (k *kernel) makeAdmitLink() error {
	const mtuMax = 65535 // the first datagram of a flow may have been reassembled
	c := copyCable{out: network.Admit, in: network.Admitted, hop: network.AdmitHop, mtu: mtuMax}
	_, err := k.makeCopyCable(c, func(in netlink.Link) error {
		address := &netlink.Addr{IPNet: ipNet(network.AdmittedAddress, 32), Scope: int(netlink.SCOPE_HOST)}
		return k.links.AddrReplace(in, address)
	})
	// Somebody may have changed these for all links.
	return errors.Join(err, pass(network.Admitted, opened), set(forwarding+network.Admitted+"/rp_filter", "2"))
}
