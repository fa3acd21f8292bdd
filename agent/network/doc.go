// Package network decides what containers on the machine's bridge get: their
// addresses, their ports of the machine, the rules that lead there. It keeps the
// records that say who has what. It doesn't talk to the kernel: that is package
// [github.com/clusterd/clusterd/agent/network/bridge], which nsrun-network is
// made of, so that nsrun, which reads the records, stays small.
//
// # Records are the truth
//
// A container on the bridge has a record from before anything is made for it
// until after everything is gone. The record names its first process, pid and
// start time, so it is known at any time whether it is alive. What must be in the
// kernel is a function of the records of live containers, [Rules]; whichever
// command runs next brings the kernel up to date: a start, rm, ps, the cleanup of a
// stopped unit. If one of them is killed at any moment, the records let the next
// one do the rest. When the last container has gone, so have the table, the bridge
// and what else was changed.
//
// Records are below [RunDir], in a directory for each of the
// machine's network namespaces that nsrun was started in, because each has a bridge
// of its own. One lock is for all of them.
//
// # Named networks
//
// A network made with network create is a file, see [Definitions], and nothing else
// until a container is on it. Then it has a bridge of its own, and a copy of the
// definition next to the records describes that bridge. All that is said here of
// the bridge holds for each of them. They don't reach each other, except through
// published ports; from an internal one nothing leads out. One that asks for it has
// IPv6, for which the machine has to forward packets
// (net.ipv6.conf.all.forwarding=1). That stays so when the last container has gone,
// as with docker and podman: others may rely on it by then.
//
// Containers on one network know each other by /etc/hosts, see [Record.Hosts]. It is a
// file of the machine that is mounted into the container, so that a program that
// updates the kernel writes there, too. Nothing of that can fail a start.
//
// # Overlay networks
//
// The machine's slice of an overlay network is a named network with [Named.Blocks], which
// clusterd-overlay.service defines in [Overlays]. It has its bridge and its rules for as long as it
// is defined, with or without containers, since the [Tunnel] also leads to the machine itself.
// A packet passes between that bridge and the tunnel only if both of its addresses are in the
// blocks, and is not masqueraded. The machine's own programs reach published ports only; from the
// tunnel the machine takes only probes and ICMP, at its gateway address. Names come from the
// cluster's name server, not from /etc/hosts. While the table is missing, the policy closes all of
// this, except that the machine's programs reach the containers of its own slice.
//
// # What a container on the bridge can reach, and who can reach it
//
//   - Containers reach each other by address, on all ports, and the machine and
//     the world through it, under the machine's address.
//   - The machine's loopback is out of reach, whatever is listening there.
//   - From outside only published ports are reached, also by a neighbour that
//     sends packets for a container's own address to the machine.
//   - A published port answers on the machine's addresses, or on the one
//     that was named, also to the machine itself. Published on 127.0.0.1 it is
//     the machine's alone. Without an address it obeys the machine's firewall; see [Inbound].
//   - For IPv4 the machine listens on none of these ports; packets are led past it.
//     A program that starts to listen on a published port later gets no
//     connections. A program that listens there first keeps its port: the
//     container's start fails and names it.
//   - A published port refuses until its container is connected, and as soon as
//     it has ended.
//   - IPv6 callers reach a port that is published on no address or on one of
//     IPv6, [::] being all of both. A process listens for them and copies, see
//     package [github.com/clusterd/clusterd/agent/service/ipv6ports]; the container
//     sees the bridge's address as the caller's. Without systemd or IPv6 they are
//     refused, and clients try IPv4 then.
//
// # Others on the same machine
//
// Where the machine forwards no packets (net.ipv4.ip_forward=0), its links do so
// one by one while there are containers on the bridge, and only for those. The
// setting itself stays 0. Docker, a VPN or an operator who needs it sets it, and
// from then on others' packets are forwarded; the first one after that is lost,
// since the rules learn from it, see [AskForOthers]. Nothing of ours drops others'
// packets where the machine forwards them, and when the last container ends the
// setting stays as it is. A link that somebody sets by itself
// (net.ipv4.conf.NAME.forwarding=1, as systemd-networkd does for IPMasquerade=)
// stays so, too. Ours have 2 there, which is the same to the kernel; if containers
// run already, others' packets from such a link pass once the next one starts or stops.
//
// A packet that one firewall drops is lost, whatever the others say. Docker and
// ufw drop what they don't know in the chain FORWARD of iptables: the bridge's
// packets are accepted there, after all other rules except one that rejects the
// rest. So they are in other forward chains that deny by default. Firewalld knows the
// bridges by a zone. It and ufw must be told of ports that IPv6 callers are to
// reach. A start warns, and names the command. With iptables-legacy, write
//
//	iptables -I FORWARD -i nsrun0 -j ACCEPT
//	iptables -I FORWARD -o nsrun0 -j ACCEPT
//
// A unit with PrivateNetwork=yes has a bridge of its own that ends with its nsrun:
// give it Network=none.
//
// # Firewall reloads
//
// A reload (nft flush ruleset, a restart of nftables.service) removes our table and
// leaves the links forwarding. So packets are routed from and to the bridges only if
// the table has marked them, see [Policy], and nsrun-network watch puts the table
// back. Without systemd nothing watches: the bridges stay closed until a container
// starts, or nsrun-network repair is run.
//
// On the machine's own bridge a container has IPv4 only, and knows no other by name,
// as on docker's default bridge: --link puts another one's address of that
// moment into /etc/hosts. An address depends on the container's name, so that one
// that starts again has the one it had unless that was taken meanwhile.
package network
