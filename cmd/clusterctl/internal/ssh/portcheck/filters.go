package portcheck

import (
	"context"
	"fmt"
	"net/netip"
	"strings"

	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
)

// FiltersScript prints the hand-written firewalls that drop by default and don't mention $port, each after
// the word "filter". ufw and firewalld make chains of the same form. A call of iptables-legacy would create
// its tables.
const FiltersScript = `
for program in iptables ip6tables; do
	case $($program --version) in *legacy*) grep -q filter /proc/net/${program%tables}_tables_names || continue ;; esac
	rules=$($program -S)
	case $rules in *$port* | *ufw*) continue ;; esac
	printf '%s\n' "$rules" | grep -Eq '^-P INPUT DROP|^-A INPUT -j (DROP|REJECT)' && echo "filter $program"
done
nft list ruleset | awk -v port="$port" '$0 ~ port { isOpen = 1 }
	$1 == "table" { table = $2 " " $3 }
	$1 == "chain" { chain = $2 }
	/hook input .*policy drop/ && chain != "INPUT" { found = found "filter nftables " table " " chain "\n" }
	END { if (!isOpen) printf "%s", found }'
`

// managedScript prints ufw and firewalld in the same form, if they are on. firewalld is followed by the
// zone of $address, unless that is the default zone.
const managedScript = `
ufw status | grep -q '^Status: active' && echo "filter ufw"
if systemctl -q is-active firewalld.service; then
	link=$(ip -o address show to "$address" | awk '{ print $2; exit }')
	zone=$(firewall-cmd --get-zone-of-interface="$link") || zone=
	echo "filter firewalld $zone"
fi`

// ParseFilter reads what follows the word "filter" in a line of [FiltersScript].
func ParseFilter(text string) firewall.Filter {
	program, place, _ := strings.Cut(text, " ")
	if firewall.Program(program) == firewall.Firewalld {
		return firewall.Filter{Program: firewall.Firewalld, Zone: place}
	}
	return firewall.Filter{Program: firewall.Program(program), Chain: place}
}

// filters returns the machine's firewalls that may have closed an address; none if it can't be asked.
func (m *Machine) filters(ctx context.Context, closed netip.AddrPort) (found firewall.Filters) {
	const header = "set +e; export LC_ALL=C PATH=\"$PATH:/usr/sbin:/sbin\"; address=%s; port=%d"
	script := fmt.Sprintf(header, sshhost.Quote(closed.Addr().String()), closed.Port())
	out, _ := m.Run(ctx, script+managedScript+FiltersScript+"true") // the advice is less exact without it
	for line := range strings.Lines(out) {
		if text, is := strings.CutPrefix(strings.TrimSpace(line), "filter "); is {
			found = append(found, ParseFilter(text))
		}
	}
	return found
}
