package firewall

import (
	"fmt"
	"slices"
	"strings"
)

// Program is the program with which the administrator manages a firewall.
type Program string

// The programs.
const (
	UFW             Program = "ufw"
	Firewalld       Program = "firewalld"
	Nftables        Program = "nftables"
	Iptables        Program = "iptables"
	Ip6tables       Program = "ip6tables"
	IptablesLegacy  Program = "iptables-legacy"
	Ip6tablesLegacy Program = "ip6tables-legacy"
)

// Filter is a place in a firewall at which packets can be dropped.
type Filter struct {
	Program Program
	Chain   string // of Nftables, with its family and table: "inet filter input"
	Zone    string // of Firewalld, for ports; empty: the default zone
}

// Filters are all that a packet has to pass. Each method returns one shell command that lets some
// packets pass them all; it is empty without filters.
type Filters []Filter

// OpenPorts admits calls from outside.
func (all Filters) OpenPorts(ports []Port) string {
	return commands(all, ports, func(f Filter, p Port) string {
		switch f.Program {
		case UFW:
			return "ufw allow " + p.String()
		case Firewalld:
			if f.Zone != "" {
				return fmt.Sprintf("firewall-cmd --permanent --zone=%s --add-port=%s", f.Zone, p)
			}
			return "firewall-cmd --permanent --add-port=" + p.String()
		case Nftables:
			return fmt.Sprintf("nft insert rule %s %s dport %d accept", f.Chain, p.Protocol, p.Number)
		}
		return fmt.Sprintf("%s -I INPUT -p %s --dport %d -j ACCEPT", f.Program, p.Protocol, p.Number)
	})
}

// AdmitNames admits the packets from links to the name server's address. A link that ends
// with + stands for all that begin so.
func (all Filters) AdmitNames(links []string, server string) string {
	return commands(all, links, func(f Filter, link string) string {
		switch f.Program {
		case UFW:
			return "ufw prepend allow to " + server
		case Firewalld:
			return trust(link)
		case Nftables:
			return fmt.Sprintf("nft insert rule %s ip daddr %s accept", f.Chain, server)
		}
		return fmt.Sprintf("%s -I INPUT -d %s -j ACCEPT", f.Program, server)
	})
}

// Forward admits the packets that are forwarded from and to links, written as for AdmitNames.
func (all Filters) Forward(links []string) string {
	return commands(all, links, func(f Filter, link string) string {
		switch f.Program {
		case UFW:
			return fmt.Sprintf("ufw route prepend allow in on %[1]s && ufw route prepend allow out on %[1]s", link)
		case Firewalld:
			return trust(link)
		case Nftables:
			return fmt.Sprintf("nft 'insert rule %[1]s iifname %[2]q accept; insert rule %[1]s oifname %[2]q accept'", f.Chain, strings.Replace(link, "+", "*", 1))
		}
		return fmt.Sprintf("%[1]s -I FORWARD -i %[2]s -j ACCEPT && %[1]s -I FORWARD -o %[2]s -j ACCEPT", f.Program, link)
	})
}

func trust(link string) string {
	return "firewall-cmd --permanent --zone=trusted --change-interface=" + link
}

func commands[T Port | string](all Filters, items []T, write func(Filter, T) string) string {
	var list []string
	reminder := ""
	for _, f := range all {
		for _, item := range items {
			list = append(list, write(f, item))
		}
		if f.Program == Firewalld {
			list = append(list, "firewall-cmd --reload")
		} else if f.Program != UFW {
			reminder = " # add this to the saved rules, too"
		}
	}
	return strings.Join(slices.Compact(list), " && ") + reminder
}
