package network

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Names of what is ours in the kernel.
const (
	Bridge = "nsrun0"
	Table  = "nsrun"
	// OverlayTable has the service addresses. NamesTable is there while the name server is stopped.
	OverlayTable = "clusterd-overlay"
	NamesTable   = "clusterd-names"
	// Two ends of a cable; what is sent by the first comes in by the second.
	Ask  = "nsrun-ask"
	Told = "nsrun-told"
)

// Asker is where the probe packets of Ask come from, an address that nobody has.
const Asker = Address(169<<24 | 254<<16 | 86<<8 | 2)

// Asked is their next hop, whose route leads into Ask. A rule that named the link itself
// would keep a saved ruleset from loading at boot, when there is no such link.
const Asked = Asker + 1

// Where the cluster's name server answers, whatever port 53 is published for: programs of
// the machine ask NamesNear, and containers NamesFar. For NamesOfSets, see ResolvOfSet.
const (
	NamesNear   = Address(127<<24 | 86<<8 | 53)
	NamesOfSets = Address(127<<24 | 86<<8 | 54)
	NamesFar    = Address(169<<24 | 254<<16 | 86<<8 | 53)
)

// NamesFile is there on a machine with the cluster's name server, and says so in the form
// of resolv.conf.
const NamesFile = "/run/clusterd/resolv.conf"

// ResolvedFile is where systemd-resolved, on machines that have it, says which servers it asks itself.
const ResolvedFile = "/run/systemd/resolve/resolv.conf"

// ResolvedLink is the link by which systemd-resolved finds the cluster's name server.
const ResolvedLink = "clusterd0"

// CablePrefix begins the name of the machine's end of each container's cable.
const CablePrefix = "nr-"

// LinkName is the name of the machine's end of a container's cable: CablePrefix and
// the first twelve digits of its id, which is as long as the kernel allows.
func LinkName(id string) string { return CablePrefix + id[:min(12, len(id))] }

// ExtraLinkName is that of its cable to the i-th of further networks.
func ExtraLinkName(id string, i int) string {
	return fmt.Sprintf(CablePrefix+"%s-%02d", id[:min(9, len(id))], i)
}

// Ruleset is the table that has to be in the kernel. Equal rulesets are written
// alike.
type Ruleset struct {
	Subnet  Prefix
	Others  Others
	Routers []string // links that forward packets anyway
	Targets []Target
	Open    []OpenPort
	Nets    []Named // the named networks that containers are on, and the overlay networks
	Inbound Inbound
}

// Others says what becomes of packets that are neither from nor to the bridge.
type Others int

const (
	// LeaveOthers: the machine forwards them anyway, not because of us.
	LeaveOthers Others = iota
	// AskForOthers: the machine forwards packets only because of us, until somebody
	// sets net.ipv4.ip_forward. No rule can read that. But the link Told forwards
	// packets only if all links do: a copy of the packet is sent into that link, and
	// if it is forwarded, so are others' packets from then on.
	AskForOthers
	// DropOthers: the same, where the kernel can't copy packets. Others' packets
	// are dropped until we look at net.ipv4.ip_forward again.
	DropOthers
)

// Target leads a port of the machine's to a container.
type Target struct {
	Address  Address // of the machine; zero: all its addresses
	Protocol string
	Port     uint16
	To       Address
	ToPort   uint16
	Obeys    bool // the firewall
}

// Rules returns the ruleset for the live containers. It depends on their
// records only, and not on their order.
func Rules(s State, others Others, live []Record) Ruleset {
	r := Ruleset{Subnet: s.Subnet, Others: others, Routers: s.Routers, Open: openPorts(live), Inbound: s.Inbound}
	for _, n := range s.Nets {
		if n.Needed(live) {
			r.Nets = append(r.Nets, n)
		}
	}
	slices.SortFunc(r.Nets, func(a, b Named) int { return strings.Compare(a.Link, b.Link) })
	for _, c := range live {
		if c.Pending {
			continue // otherwise its callers wait for an address that nobody has yet
		}
		for _, f := range c.Ports {
			if f.ByIPv4() {
				target := Target{f.Address, f.Protocol, f.Port, c.Address, f.Inside, s.Inbound.Obeys(c, f)}
				r.Targets = append(r.Targets, target)
			}
		}
	}
	slices.SortFunc(r.Targets, func(a, b Target) int {
		return cmp.Or(cmp.Compare(a.Address, b.Address), strings.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Port, b.Port), cmp.Compare(a.To, b.To))
	})
	return r
}

// Chain is a base chain.
type Chain struct {
	Name, Type, Hook string
	Priority         int
	Rules            []Rule
}

// Rule does something with the packets for which all of If hold.
type Rule struct {
	If []Match
	Do Verdict
}

// Match is a condition, Verdict what happens; each is written as nft(8) has it.
type (
	Match   string
	Verdict string
)

// The conditions and verdicts that are always the same.
const (
	FromLoopback  Match = "ip saddr 127.0.0.0/8"
	ToLoopback    Match = "ip daddr 127.0.0.0/8"
	ToMachine     Match = "fib daddr type local"
	ToNamesNear   Match = "ip daddr 127.0.86.53"
	ToNamesOfSets Match = "ip daddr 127.0.86.54"
	ToNamesFar    Match = "ip daddr 169.254.86.53"
	FromAsker     Match = "ip saddr 169.254.86.2"
	Established   Match = "ct state established,related"
	Published     Match = "ct status dnat"
	IsRouter      Match = "meta protocol @router"
	Unmarked      Match = "meta mark 0"
	Marked        Match = "meta mark 0x56000000"

	Accept     Verdict = "accept"
	Drop       Verdict = "drop"
	Reject     Verdict = "reject"
	Return     Verdict = "return"
	Masquerade Verdict = "masquerade"
	ToTarget   Verdict = "dnat ip to meta l4proto . th dport map @ports"
	ToTargetAt Verdict = "dnat ip to ip daddr . meta l4proto . th dport map @addresses"
	// The kernel checks whether the sender is where the copy comes from.
	AskByCopy  Verdict = "ip saddr set 169.254.86.2 dup to 169.254.86.3"
	NoteRouter Verdict = "update @router { meta protocol } drop"
	SetMark    Verdict = "meta mark set 0x56000000"
	ClearMark  Verdict = "meta mark set 0"
)

// From holds for packets that come in by a link, To for those that leave by it,
// NotTo for those that leave by another.
func From(link string) Match  { return Match(`iifname "` + link + `"`) }
func To(link string) Match    { return Match(`oifname "` + link + `"`) }
func NotTo(link string) Match { return Match(`oifname != "` + link + `"`) }

func notFrom(link string) Match { return Match(`iifname != "` + link + `"`) }

// Sender holds for packets whose sender is in p, NotSender for all others.
func Sender(p Prefix) Match    { return Match("ip saddr " + p.String()) }
func NotSender(p Prefix) Match { return Match("ip saddr != " + p.String()) }

func rule(do Verdict, matches ...Match) Rule { return Rule{matches, do} }

// Bridges are the machine's own and those of named networks.
func (r Ruleset) Bridges() []Named {
	return append([]Named{State{Subnet: r.Subnet}.Own()}, r.Nets...)
}

// passing says which packets are forwarded from and to the bridges. Only answers, and packets
// for a published port, may come in. Otherwise a neighbour could reach containers by their own
// addresses, and the containers of one network could reach those of others.
func (r Ruleset) passing() []Rule {
	rules := r.tunnelPassing()
	for _, n := range r.Nets {
		if n.Internal {
			rules = append(rules, rule(Accept, From(n.Link), To(n.Link)), rule(Drop, From(n.Link)), rule(Drop, To(n.Link)))
		}
	}
	var out []Rule
	for _, n := range r.Bridges() {
		if !n.Internal {
			published := rule(Accept, To(n.Link), Published)
			if n.IsOverlay() { // not whatever another table has translated
				published.If = append(published.If, ToOpenPort)
			}
			rules = append(rules,
				rule(Accept, From(n.Link), To(n.Link)),
				rule(Accept, To(n.Link), Established),
				published,
				rule(Drop, To(n.Link)),
			)
			out = append(out, rule(Accept, From(n.Link)))
		}
	}
	return append(rules, out...)
}

// guards come before anything is translated: the bridges let packets with
// loopback's addresses pass (route_localnet), which only the machine itself may use.
func (r Ruleset) guards() (rules []Rule) {
	for _, n := range r.Bridges() {
		rules = append(rules, rule(Drop, From(n.Link), ToLoopback), rule(Drop, From(n.Link), NotSender(n.Subnet)))
	}
	return append(rules, r.tunnelGuards()...)
}

// leaving makes packets leave with the machine's address.
func (r Ruleset) leaving() (rules []Rule) {
	for _, n := range r.Bridges() {
		out := rule(Masquerade, NotTo(n.Link), Sender(n.Subnet))
		if n.IsOverlay() {
			out.If = append(out.If, NotTo(Tunnel), NotTo("lo"))
		}
		if !n.Internal {
			rules = append(rules, out, rule(Masquerade, To(n.Link), FromLoopback))
		}
	}
	return append(rules, r.returning()...)
}

// Chains are those of the table.
func (r Ruleset) Chains() []Chain {
	forward := r.passing()
	if r.Others != LeaveOthers {
		for _, link := range r.Routers {
			forward = append(forward, rule(Accept, From(link)))
		}
	}
	var asking []Chain
	switch r.Others {
	case AskForOthers:
		forward = append(forward, rule(Accept, IsRouter), rule(AskByCopy), rule(Drop))
		asking = []Chain{
			// Without its route a copy would take the default route.
			{"asking", "filter", "postrouting", 0, []Rule{rule(Drop, FromAsker, NotTo(Ask))}},
			// Before any other firewall's rules.
			{"told", "filter", "forward", -400, []Rule{rule(NoteRouter, From(Told))}},
		}
	case DropOthers:
		forward = append(forward, rule(Drop))
	}
	var notPublished []Rule
	if len(r.Overlays()) > 0 { // a gateway has no published ports for the tunnel, and one must not take the probes
		notPublished = []Rule{rule(Return, From(Tunnel))}
	}
	return slices.Concat([]Chain{
		{"early", "filter", "prerouting", -300, r.guards()},
		// A packet for 127.0.0.1 that comes by a cable is invalid; if translated, it
		// would reach what is published on 127.0.0.1.
		{"from-outside", "nat", "prerouting", -100, slices.Concat(notPublished, []Rule{
			rule(Return, ToLoopback),
			rule(Return, ToNamesFar),
			rule(ToTargetAt),
		}, r.sparingFirewalled(), []Rule{rule(ToTarget, ToMachine)})},
		{"from-machine", "nat", "output", -100, slices.Concat([]Rule{
			rule(Return, ToNamesNear),
			rule(Return, ToNamesOfSets),
			rule(Return, ToNamesFar),
			rule(ToTargetAt),
		}, r.sparingResolved(), []Rule{rule(ToTarget, ToMachine)})},
		{"leaving", "nat", "postrouting", 100, r.leaving()},
		{"passing", "filter", "forward", 0, forward},
	}, asking, r.admitting(), r.marking(), r.tunnelChains())
}

// String is the ruleset as nft(8) reads it. Package bridge makes the same of it by
// netlink; a test compares the two.
func (r Ruleset) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "table ip %s {\n", Table)
	r.writeMap(&b, "ports", "inet_proto . inet_service", func(t Target) bool { return t.Address == 0 })
	r.writeMap(&b, "addresses", "ipv4_addr . inet_proto . inet_service", func(t Target) bool { return t.Address != 0 })
	if r.Others == AskForOthers {
		b.WriteString("\tset router {\n\t\ttype ether_type\n\t\tsize 1\n\t\tflags dynamic\n\t}\n")
	}
	r.writeOpen(&b)
	r.writeFirewalled(&b)
	writeChains(&b, r.Chains())
	b.WriteString("}\n")
	return b.String()
}

func writeChains(b *strings.Builder, chains []Chain) {
	for _, c := range chains {
		fmt.Fprintf(b, "\tchain %s {\n\t\ttype %s hook %s priority %d;\n", c.Name, c.Type, c.Hook, c.Priority)
		for _, rule := range c.Rules {
			var words []string
			for _, m := range rule.If {
				words = append(words, string(m))
			}
			fmt.Fprintf(b, "\t\t%s\n", strings.Join(append(words, string(rule.Do)), " "))
		}
		b.WriteString("\t}\n")
	}
}

func (r Ruleset) writeMap(b *strings.Builder, name, key string, in func(Target) bool) {
	var elements []string
	for _, t := range r.Targets {
		if !in(t) {
			continue
		}
		text := fmt.Sprintf("%s . %d : %s . %d", t.Protocol, t.Port, t.To, t.ToPort)
		if t.Address != 0 {
			text = t.Address.String() + " . " + text
		}
		elements = append(elements, text)
	}
	writeSet(b, "map "+name, key+" : ipv4_addr . inet_service", elements)
}
