//go:build linux

package doctor

import (
	"context"
	"os"
	"os/exec"
	"strings"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/service"
)

// bridges says whether the rules of containers' bridges are in the kernel, and would be
// restored after a firewall reload. Only root may look, and a machine without a bridge has none.
func bridges(ctx context.Context) []Finding {
	d, err := network.Open(network.RunDir)
	if err != nil || os.Geteuid() != 0 || !exists(d.StateFile()) {
		return nil
	}
	f := Finding{About: "container networks", Grade: Good, Is: "their rules are in place"}
	out, err := exec.CommandContext(ctx, "nsrun-network", "verify", "--run", network.RunDir).CombinedOutput()
	switch said := strings.TrimSpace(string(out)); {
	case err != nil:
		f.Grade, f.Is, f.Fix = Doubt, strings.TrimSpace("their rules can't be checked: "+err.Error()+" "+said), "nsrun-network verify --run "+network.RunDir
	case said != "":
		f.Grade, f.Is, f.Fix = Bad, said, "nsrun-network repair --run "+network.RunDir+"; journalctl -u "+service.Firewall().Name
	case exec.CommandContext(ctx, "systemctl", "--quiet", "is-active", service.Firewall().TriggerName()).Run() != nil:
		f.Grade, f.Is, f.Fix = Doubt, "nothing restores their rules after a firewall reload", service.Firewall().Upgrade
	}
	if s, _, err := d.State(); err == nil && s.Forward {
		const is = "nsrun has turned on net.ipv4.ip_forward, so this machine drops all other packets that it should forward"
		return []Finding{f, {About: f.About, Grade: Doubt, Is: is, Fix: "reboot this machine"}}
	}
	return []Finding{f}
}
