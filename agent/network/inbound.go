package network

import (
	"fmt"
	"slices"
	"strings"
)

// A port without an address obeys the machine's firewall. A translated packet is forwarded, and so never
// meets the firewall's input rules. The first packet of a connection is therefore left as it is, and passes
// these rules as if a daemon listened on the port. Our last input chain sees only what they have admitted.
// It drops that packet, and sends a copy through a cable. The copy is translated, and the rest of the
// connection follows it. So the kernel decides, and no firewall's rules have to be understood.

// The ends of that cable; what is sent by the first comes in by the second.
const (
	Admit    = "nsrun-admit"
	Admitted = "nsrun-admitted"
)

// AdmittedAddress is that of the link Admitted, since the reverse path filter refuses all packets of a
// link without one. AdmitHop is the next hop of the copies, as [Asked] is of others.
const (
	AdmittedAddress = Asked + 1
	AdmitHop        = Asked + 2
)

// The conditions and the verdict for such ports.
const (
	ToFirewalled   Match   = "meta l4proto . th dport @firewalled"
	NotFromCluster Match   = "ip saddr != @machines"
	IsNew          Match   = "ct state new"
	AdmitByCopy    Verdict = "dup to 169.254.86.5"
)

// admitPriority is after the input chains of all firewalls, and before the connection is confirmed.
const admitPriority = 1_000_000

// Inbound is what decides about the callers of ports without an address.
type Inbound struct {
	Filters  bool      // the machine has a firewall for incoming connections
	NoCopies bool      // the kernel can't copy packets, so that firewall can admit nobody
	Machines []Address // of the cluster, sorted; they and this machine's containers need not pass it
	Open     []string  // the units whose ports are open to all
}

// Obeys reports whether a port of a container has to pass the firewall.
func (in Inbound) Obeys(r Record, f Forward) bool {
	return in.Filters && f.Unaddressed && !slices.Contains(in.Open, r.Unit)
}

// Firewalled returns the targets that obey the firewall.
func (r Ruleset) Firewalled() []Target {
	return slices.DeleteFunc(slices.Clone(r.Targets), func(t Target) bool { return !t.Obeys })
}

// fromStranger holds for the packets that the firewall must admit first.
func (r Ruleset) fromStranger() []Match {
	matches := []Match{ToFirewalled, NotFromCluster, notFrom("lo"), notFrom(Admitted)}
	for _, n := range r.Bridges() {
		matches = append(matches, notFrom(n.Link))
	}
	return matches
}

// sparingFirewalled returns the rule that leaves those packets untranslated.
func (r Ruleset) sparingFirewalled() []Rule {
	if len(r.Firewalled()) == 0 {
		return nil
	}
	return []Rule{rule(Return, r.fromStranger()...)}
}

// admitting returns the chains that pass them on, once the firewall has admitted them.
func (r Ruleset) admitting() []Chain {
	if len(r.Firewalled()) == 0 || r.Inbound.NoCopies {
		return nil
	}
	admitted := append(r.fromStranger(), IsNew, ToMachine)
	return []Chain{
		{"admitting", "filter", "input", admitPriority, []Rule{rule(AdmitByCopy, admitted...), rule(Drop, admitted...)}},
		// Without its route a copy would take the default route.
		{"admitted", "filter", "postrouting", 0, []Rule{rule(Drop, Untracked, ToMachine, NotTo(Admit), NotTo("lo"))}},
	}
}

// writeFirewalled writes the sets that [ToFirewalled] and [NotFromCluster] look up.
func (r Ruleset) writeFirewalled(b *strings.Builder) {
	var ports, machines []string
	for _, t := range r.Firewalled() {
		ports = append(ports, fmt.Sprintf("%s . %d", t.Protocol, t.Port))
	}
	for _, a := range r.Inbound.Machines {
		machines = append(machines, a.String())
	}
	if len(ports) > 0 {
		writeSet(b, "set firewalled", "inet_proto . inet_service", ports)
		writeSet(b, "set machines", "ipv4_addr", machines)
	}
}

// writeSet writes a set or a map.
func writeSet(b *strings.Builder, heading, kind string, elements []string) {
	fmt.Fprintf(b, "\t%s {\n\t\ttype %s\n", heading, kind)
	if len(elements) > 0 {
		fmt.Fprintf(b, "\t\telements = { %s }\n", strings.Join(elements, ",\n\t\t\t"))
	}
	b.WriteString("\t}\n")
}
