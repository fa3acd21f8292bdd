package enroll

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/doctor"
	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

const (
	freeBytesMin   = 1 << 30
	clockOffsetMax = time.Minute

	fixID       = "give it its own: systemd-id128 new >/etc/machine-id && reboot"
	fixHostname = "give it its own: hostnamectl set-hostname NAME"
	fixByHand   = "leave it out, and see clusterctl help by-hand"
)

// refuse records why nothing may be changed.
func (p *Plan) refuse(m *Machine, format string, args ...any) {
	p.refusals = append(p.refusals, fmt.Errorf("%s: %s", m.Target, fmt.Sprintf(format, args...)))
}

func (p *Plan) warn(m *Machine, format string, args ...any) {
	p.Warnings = append(p.Warnings, m.Target.String()+": "+fmt.Sprintf(format, args...))
}

// checkSystem judges a machine that is about to enter the cluster.
func (p *Plan) checkSystem(m *Machine) {
	switch {
	case m.Systemd == 0:
		p.refuse(m, "systemd is not its init system; see clusterctl help systems")
	case m.Systemd < doctor.SystemdMin:
		p.refuse(m, "%s has systemd %d, and clusterd needs %d; install Debian 12, Ubuntu 24.04 or newer", m.System, m.Systemd, doctor.SystemdMin)
	case len(m.MachineID) != 32:
		p.refuse(m, "it has no machine id; "+fixID)
	}
	if need := m.bytesNeeded(); m.FreeBytes < need {
		p.refuse(m, "%s of disk are free, and it needs %s; see df /usr /var/lib /var/cache", phrase.Size(uint64(m.FreeBytes)), phrase.Size(uint64(need)))
	}
	if m.clockOffset > clockOffsetMax {
		p.refuse(m, "its clock differs from this computer's by %v; correct the wrong one: timedatectl set-ntp true", m.clockOffset.Round(time.Second))
	}
	if len(m.unsavedRules) > 0 && !p.KeepFirewall {
		p.refuse(m, "a reload of firewalld would drop %s; run firewall-cmd --runtime-to-permanent, or add --keep-firewall", strings.Join(m.unsavedRules, ", "))
	}
	if m.enforcesSELinux {
		p.warn(m, "SELinux is enforcing, which clusterd is untested with; see clusterctl help systems")
	}
	if len(m.Addresses) > 0 && m.find(func(a sshhost.Address) bool { return a.Addr().Is4() }) == nil {
		p.warn(m, "it has only IPv6, so visitors, image registries and the backup repository need IPv6, and containers in overlay networks can't call the internet; give it an IPv4 address, or see clusterctl help vpn")
	}
	if m.Cluster != "" {
		return // it was removed, and our own services have the ports
	}
	for _, port := range firewall.Cluster().Ports {
		if program := m.otherListener(port); program != "" {
			p.refuse(m, "%s uses port %s, which is needed for %s; free that port", program, port, port.Use)
		}
	}
	for _, port := range firewall.Ingress().Ports {
		if program := m.otherListener(port); program != "" {
			p.warn(m, "%s uses port %s; stop it before the ingress runs there, or put the ingress behind it: clusterctl help cdn", program, port)
		}
	}
}

// bytesNeeded is less after the installation, which must not make the next plan refuse the machine.
func (m *Machine) bytesNeeded() int64 {
	if m.Installed != "" {
		return freeBytesMin / 2
	}
	return freeBytesMin
}

// otherListener is the program that has a port, unless that is left of an earlier membership.
func (m *Machine) otherListener(port firewall.Port) string {
	program := m.Listeners[port.String()]
	mayBeOurs := strings.HasPrefix(program, "clusterd") || program == "systemd" || program == "the kernel"
	if mayBeOurs && m.Installed != "" {
		return ""
	}
	return program
}

// hasOtherWebServer reports whether another program has a port of the ingress. The firewall may be
// all that keeps its site private.
func (m *Machine) hasOtherWebServer() bool {
	return slices.ContainsFunc(firewall.Ingress().Ports, func(port firewall.Port) bool { return m.otherListener(port) != "" })
}

// checkDistinct refuses a machine that could be taken for an earlier argument, or for a member.
func (p *Plan) checkDistinct(c *change) {
	m := c.Machine
	for _, o := range p.changes {
		sameName := strings.EqualFold(o.Hostname, m.Hostname)
		switch {
		case o.MachineID == m.MachineID && o.BootID == m.BootID && sameName:
			p.refuse(m, "it is the same machine as %s; name it once", o.Target)
		case o.MachineID == m.MachineID:
			p.refuse(m, "it has the machine id of %s, as a clone does; "+fixID, o.Target)
		case !c.enters && !o.enters:
			continue
		case sameName:
			p.refuse(m, "it has the host name %s, as %s does; "+fixHostname, m.Hostname, o.Target)
		case c.address.public.IsValid() && o.address.public == c.address.public:
			p.refuse(m, "it would have the address %s, as %s does; name another with --address %s=IP", c.address.public, o.Target, m.Target)
		default:
			continue
		}
		return
	}
	if !c.enters {
		return
	}
	const taken = "the cluster's machine %s (%s) has the same %s; if this one replaces it: clusterctl machine remove %s; otherwise %s"
	for _, o := range p.Listed {
		switch {
		case o.ID == m.MachineID:
			p.refuse(m, taken, o.Hostname, o.State, "machine id", o.ID, fixID)
		case strings.EqualFold(o.Hostname, m.Hostname):
			p.refuse(m, taken, o.Hostname, o.State, "host name", o.ID, fixHostname)
		case addressOf(o) == c.address.public:
			p.refuse(m, taken, o.Hostname, o.State, "address", o.ID, "name another with --address")
		}
	}
}

// checkOriginal refuses a copy of a member's whole disk, which looks like that member.
func (p *Plan) checkOriginal(m *Machine) {
	for _, o := range p.Listed {
		otherBoot := o.Boot != "" && !strings.HasPrefix(o.Boot, m.BootID)
		if o.ID == m.MachineID && o.State == api.StateAlive && otherBoot {
			p.refuse(m, "it has the identity of %s, which runs at %s; if it has just rebooted, try again; if it is a clone, stop its clusterd, delete its /var/lib/clusterd, and "+fixID, o.Hostname, o.Address)
		}
	}
}

// checkCanCall refuses a machine that lacks the IP version of another's address, or has that address
// on a link of its own. checkDistinct refuses two that would be called at the same address.
func (p *Plan) checkCanCall(caller *change) {
	m := caller.Machine
	others := slices.DeleteFunc(slices.Clone(p.Listed), func(o api.Machine) bool { return o.State != api.StateAlive })
	for _, c := range p.entering() {
		others = append(others, api.Machine{ID: c.MachineID, Hostname: c.Hostname, Address: c.address.public.String()})
	}
	for _, o := range others {
		ip, family := addressOf(o), "IPv4"
		if ip.Is6() {
			family = "IPv6"
		}
		isKnown := ip.IsValid() && len(m.Addresses) > 0
		if isKnown && m.find(func(a sshhost.Address) bool { return a.Addr().Is6() == ip.Is6() }) == nil {
			p.refuse(m, "it has no %s address, so it can't call %s at %s; give it one", family, o.Hostname, ip)
			return
		}
		isOwn := m.find(func(a sshhost.Address) bool { return a.Addr() == ip }) != nil
		isCalledElsewhere := caller.address.public.IsValid() && caller.address.public != ip
		if isOwn && isCalledElsewhere && o.ID != m.MachineID {
			p.refuse(m, "it also has the address %s, so it can't call %s there; give %[2]s another, with --address or in its Address=", ip, o.Hostname)
			return
		}
	}
}
