package enroll

import (
	"context"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/portcheck"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

// Machine is one that the user has named. The caller sets the first group of fields.
type Machine struct {
	Target sshhost.Target
	Shell  sshhost.Runner
	Login  sshhost.Login
	Dialed []netip.AddrPort // what the target resolves to on this computer

	// TakesCertificate is set by the plan: the client can't use sudo there, and can show a certificate instead.
	TakesCertificate bool

	sshhost.Facts
	clockOffset   time.Duration      // from this computer's clock, in either direction
	control       bool               // it has the cluster's keys, and more than a copy of the registry
	uninstalled   bool               // systemd has no clusterd.service
	granted       bool               // the user has the rule of sudoersFile
	unfinished    bool               // an earlier plan was interrupted
	founder       registry.MachineID // chosen by that plan to create the cluster
	founderTarget string
	configured    string   // Address= in its configuration
	announced     string   // AnnounceAddress=, likewise
	dataDir       string   // DataDir=, likewise
	unsavedRules  []string // of firewalld

	restoring       string            // the content of restoreFile
	filters         []firewall.Filter // other than ufw and firewalld
	enforcesSELinux bool
	toMember        netip.Addr // the source address of its route to a member's private address; zero: none
}

// pendingFile exists from before a machine enters a cluster until the cluster has seen it alive.
const pendingFile = "/etc/clusterd/machine-add.pending"

const inspectScript = `set +e
echo "time $(date +%s)"
[ -e /var/lib/clusterd/pki/` + pki.CAKey + ` ] && { [ -e /var/lib/clusterd/etcd ] || [ ! -e /var/lib/clusterd/etcd.copy ]; } && echo control
[ "$(systemctl show --value -p LoadState clusterd.service)" = not-found ] && echo uninstalled
[ -e ` + sudoersFile + ` ] && echo granted
[ -e ` + pendingFile + ` ] && echo "pending $(cat ` + pendingFile + `)"
[ -e ` + restoreFile + ` ] && echo "restoring $(cat ` + restoreFile + `)"
[ "$(cat /sys/fs/selinux/enforce)" = 1 ] && echo selinux
read -r member && ip route get "$member" | sed -n 's/.* src \([^ ]*\).*/source \1/p'
sed -n 's/^\s*\(Address\|AnnounceAddress\|DataDir\)\s*=\s*/\1 /p' /etc/clusterd/clusterd.conf /etc/clusterd/clusterd.conf.d/*.conf; echo
if systemctl -q is-active firewalld.service; then
	rules() {
		firewall-cmd "$@" --list-all-zones | awk '/^[^ \t]/ { zone = $1 }
			$1 ~ /^(services|ports|sources):/ { for (i = 2; i <= NF; i++) print $i " in the zone " zone }
			$1 == "rule" && / accept/ { $1 = $1; print $0 " in the zone " zone }'
	}
	rules | grep -vxF -e "$(rules --permanent)" | sed 's/^/unsaved /'
fi
port=7421` + portcheck.FiltersScript + `true`

// Inspect fills in the rest of each machine's fields, and changes nothing there.
func Inspect(ctx context.Context, r Request, progress Progress) error {
	var all []*change
	for _, m := range r.Machines {
		all = append(all, &change{Machine: m})
	}
	return runPhase(ctx, progress, all, func(c *change) []step {
		return []step{{text: "inspect", run: func(ctx context.Context) error { return c.inspect(ctx, r.Listed) }}}
	})
}

func (m *Machine) inspect(ctx context.Context, members []api.Machine) (err error) {
	if m.Facts, err = sshhost.Probe(ctx, m.Shell); err != nil {
		return err
	}
	var member []byte
	isPrivate := func(o api.Machine) bool { return o.State == api.StateAlive && isTranslated(addressOf(o)) }
	if i := slices.IndexFunc(members, isPrivate); i >= 0 {
		member = []byte(addressOf(members[i]).String() + "\n")
	}
	before := time.Now()
	out, err := m.Shell.Run(ctx, inspectScript, member)
	if err != nil {
		return err
	}
	for line := range strings.Lines(out) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), " "); key {
		case "time":
			seconds, _ := strconv.ParseInt(value, 10, 64)
			said := time.Unix(seconds, 0)
			m.clockOffset = max(before.Sub(said), time.Until(said), 0)
		case "control":
			m.control = true
		case "uninstalled":
			m.uninstalled = true
		case "granted":
			m.granted = true
		case "pending":
			id, target, _ := strings.Cut(value, " ")
			m.unfinished, m.founder, m.founderTarget = true, registry.MachineID(id), target
		case "Address":
			m.configured = value
		case "AnnounceAddress":
			m.announced = value
		case "DataDir":
			m.dataDir = value
		case "restoring":
			m.restoring = value
		case "selinux":
			m.enforcesSELinux = true
		case "source":
			m.toMember, _ = netip.ParseAddr(value)
		case "filter":
			m.filters = append(m.filters, portcheck.ParseFilter(value))
		case "unsaved":
			m.unsavedRules = append(m.unsavedRules, value)
		}
	}
	return nil
}

// CanReconnect reports whether a cluster that doesn't answer may do so through these machines: all are
// its members, and one is a control machine. That one may be stopped, or have restored the cluster.
func CanReconnect(cluster string, machines []*Machine) bool {
	hasOthers := slices.ContainsFunc(machines, func(m *Machine) bool { return m.Cluster != cluster })
	return !hasOthers && slices.ContainsFunc(machines, func(m *Machine) bool { return m.control })
}
