package firewall

import (
	"fmt"
	"strconv"
	"strings"
)

// UFWCommand opens the services in ufw, also for later boots.
func UFWCommand(services ...Service) string {
	var commands []string
	for _, s := range services {
		commands = append(commands, "ufw allow "+s.Name)
	}
	return strings.Join(commands, " && ")
}

// FirewalldCommand opens the services in firewalld's default zone, also for later boots. The
// first reload makes a running firewalld read their files.
func FirewalldCommand(services ...Service) string {
	command := "firewall-cmd --reload && firewall-cmd --permanent"
	for _, s := range services {
		command += " --add-service=" + s.Name
	}
	return command + " && firewall-cmd --reload"
}

// NftablesRules returns the lines that open the services in an input chain.
func NftablesRules(services ...Service) []string {
	var rules []string
	for _, s := range services {
		for _, g := range s.byProtocol() {
			rules = append(rules, fmt.Sprintf("%s dport { %s } accept", g.protocol, strings.Join(g.numbers, ", ")))
		}
	}
	return rules
}

type portGroup struct {
	protocol string
	numbers  []string
}

func (s Service) byProtocol() []portGroup {
	var groups []portGroup
	for _, protocol := range []string{"tcp", "udp"} {
		g := portGroup{protocol: protocol}
		for _, p := range s.Ports {
			if p.Protocol == protocol {
				g.numbers = append(g.numbers, strconv.Itoa(int(p.Number)))
			}
		}
		if len(g.numbers) > 0 {
			groups = append(groups, g)
		}
	}
	return groups
}
