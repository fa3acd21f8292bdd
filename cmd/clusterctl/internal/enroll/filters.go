package enroll

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/network/firewall"
)

// filtersScript prints the hand-written firewalls that drop by default, and don't mention our first port.
// ufw and firewalld make chains of the same form. A call of iptables-legacy would create its tables.
const filtersScript = `
for program in iptables ip6tables; do
	case $($program --version) in *legacy*) grep -q filter /proc/net/${program%tables}_tables_names || continue ;; esac
	rules=$($program -S)
	case $rules in *7421* | *ufw*) continue ;; esac
	printf '%s\n' "$rules" | grep -Eq '^-P INPUT DROP|^-A INPUT -j (DROP|REJECT)' && echo "filter $program"
done
nft list ruleset | awk '/7421/ { isOpen = 1 }
	$1 == "table" { table = $2 " " $3 }
	$1 == "chain" { chain = $2 }
	/hook input .*policy drop/ && chain != "INPUT" { found = found "filter nftables " table " " chain "\n" }
	END { if (!isOpen) printf "%s", found }'
`

func parseFilter(text string) firewall.Filter {
	program, chain, _ := strings.Cut(text, " ")
	return firewall.Filter{Program: firewall.Program(program), Chain: chain}
}

// warnOfFilters names the firewalls that the plan leaves alone: it can't know where their rules are saved.
func (p *Plan) warnOfFilters(m *Machine) {
	ports := firewall.Cluster().Ports
	if !m.hasOtherWebServer() {
		ports = slices.Concat(ports, firewall.Ingress().Ports)
	}
	for _, f := range m.filters {
		p.warn(m, "its rules in %s drop calls by default, and are not changed; to open the ports there: %s",
			f.Program, firewall.Filters{f}.OpenPorts(ports))
	}
}
