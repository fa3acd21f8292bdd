package enroll

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
	"github.com/clusterd/clusterd/unit/lib/exitcause"
)

// step is one change of a machine. It may be interrupted, and repeated.
type step struct {
	text     string // for the plan and the progress
	run      func(context.Context) error
	optional string // what its failure means, if that is only a warning
	installs bool   // it needs the package manager's lock
}

func scriptStep(m *Machine, text, script string) step {
	return step{text: text, run: func(ctx context.Context) error {
		_, err := m.Shell.Run(ctx, sshhost.Locked(script), nil)
		return err
	}}
}

func installStep(m *Machine, pkg sshhost.Package) step {
	text := "install clusterd " + pkg.Version
	if m.Installed != "" {
		text += " in place of " + m.Installed
	}
	install := func(ctx context.Context) error { return sshhost.Install(ctx, m.Shell, pkg) }
	return step{text: text, run: install, installs: true}
}

func recommendedStep(m *Machine) step {
	return step{
		text:     "install " + strings.Join(m.Lacks, ", ") + " from the system's repositories",
		run:      func(ctx context.Context) error { return sshhost.InstallRecommended(ctx, m.Shell, m.Facts) },
		installs: true,
		optional: "Copies= needs btrfs-progs, Backup= needs restic, and downloads need ca-certificates; see clusterctl help systems",
	}
}

func portList(services ...firewall.Service) string {
	var ports []string
	for _, s := range services {
		for _, p := range s.Ports {
			ports = append(ports, p.String())
		}
	}
	return strings.Join(ports, " ")
}

// firewalldScript opens a service in the zone of a link, or else in the default zone.
const firewalldScript = `zone=$(firewall-cmd --get-zone-of-interface=%s) || zone=$(firewall-cmd --get-default-zone)
firewall-cmd --permanent --zone="$zone" --add-service=%s
`

// firewallStep only adds rules, to a firewall that is on.
func firewallStep(c *change, program string) step {
	services := []firewall.Service{firewall.Cluster()}
	opensIngress := !c.hasOtherWebServer()
	if opensIngress {
		services = append(services, firewall.Ingress())
	}
	script := firewall.UFWCommand(services...)
	if firewall.Program(program) == firewall.Firewalld {
		link := c.Uplink
		for _, a := range c.Addresses {
			if a.Addr() == c.address.local {
				link = a.Link
			}
		}
		open := func(link string, s firewall.Service) string {
			return fmt.Sprintf(firewalldScript, sshhost.Quote(link), s.Name)
		}
		const reload = "firewall-cmd --reload\n" // the first one reads the package's services
		script = reload + open(link, firewall.Cluster())
		if opensIngress {
			script += open(link, firewall.Ingress())
		}
		if opensIngress && link != c.Uplink {
			script += open(c.Uplink, firewall.Ingress())
		}
		script += reload
	}
	return scriptStep(c.Machine, "open in "+program+": "+portList(services...), script)
}

func (p *Plan) beginStep(c *change) step {
	note := ""
	for _, m := range p.Machines {
		hasFounded := m.isFounder() && m.Cluster != ""
		if m == p.founder || hasFounded {
			note = fmt.Sprintf("%s %s", m.MachineID, m.Target)
		}
	}
	return scriptStep(c.Machine, "record the plan", noteScript(pendingFile, note))
}

// noteScript writes a file in /etc/clusterd that survives a power cut.
func noteScript(file, note string) string {
	const script = "mkdir -p /etc/clusterd; echo %s >%s.new; sync %[2]s.new; mv %[2]s.new %[2]s; sync /etc/clusterd"
	return fmt.Sprintf(script, sshhost.Quote(note), file)
}

// startScript restarts, since the clusterd of a removed machine may still run.
const startScript = `systemctl -q enable clusterd.service
systemctl restart clusterd.service || { journalctl -q -n 4 -o cat -u clusterd.service >&2; exit 1; }`

// membership returns the steps from a prepared machine to a running member.
func (p *Plan) membership(c *change, cluster Cluster) []step {
	start := scriptStep(c.Machine, "start clusterd, also at each boot", startScript)
	switch {
	case c.Machine == p.founder && p.Restore != nil:
		return []step{p.restoreStep(c), start}
	case c.Machine == p.founder:
		return []step{p.initStep(c), start}
	case c.enters:
		return []step{p.joinStep(c, cluster), start}
	case !c.Active:
		return []step{start}
	}
	return nil
}

func (a address) flags() string {
	flags := " --address " + sshhost.Quote(a.local.String())
	if a.public != a.local {
		flags += " --announce-address " + sshhost.Quote(a.public.String())
	}
	return flags
}

func (p *Plan) initStep(c *change) step {
	text := fmt.Sprintf("create the cluster at %s", c.address)
	flags := c.address.flags()
	if p.Members != 0 {
		text += fmt.Sprint(", with Members=", p.Members)
		flags += fmt.Sprint(" --members ", p.Members)
	}
	return scriptStep(c.Machine, text, "clusterd init"+flags)
}

// tokenTTL covers a slow join, and the difference between two control machines' clocks. A token
// that is not spent is stored nowhere, and expires.
const tokenTTL = 5 * time.Minute

func (p *Plan) joinStep(c *change, cluster Cluster) step {
	text := "join the cluster at " + c.address.String()
	if p.Worker {
		text += ", as a worker"
	}
	return step{text: text, run: func(ctx context.Context) error {
		token, err := cluster.Token(ctx, tokenTTL, p.Worker)
		if err != nil {
			return err
		}
		flags, err := p.replacementFlags(ctx, c, cluster)
		if err != nil {
			return err
		}
		_, err = c.Shell.Run(ctx, sshhost.Locked(exitcause.Request+" clusterd join -"+c.address.flags()+flags), []byte(token))
		if script, failed := errors.AsType[*sshhost.ScriptError](err); failed {
			err = exitcause.Read(script.Code, err)
		}
		if c.Cluster != "" && exitcause.Of(err) == exitcause.AlreadyJoined {
			return nil // it was not removed, and only has to start
		}
		return err
	}}
}
