package enroll

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/contexts"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
	"github.com/clusterd/clusterd/cmd/internal/siterestore"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/version"
)

// Request is what the user wants, and what was found.
type Request struct {
	Machines     []*Machine // at least one
	Packages     sshhost.Packages
	Cluster      string                    // the id of the client's cluster; empty: it has none
	Listed       []api.Machine             // the machines of that cluster
	Addresses    map[sshhost.Target]string // see [ParseAddresses]
	Members      int                       // control machines of a new cluster; 0: clusterd's default
	Worker       bool
	KeepFirewall bool
	Restore      *Restore // nil: a new cluster is empty
	Operator     string   // the name for a certificate, if sudo asks for a password; empty: the client needs none
}

// Plan is the changes that make all machines of a request members of one cluster.
type Plan struct {
	Request
	Warnings []string

	cluster  string   // its id; empty: founder creates it
	founder  *Machine // nil: the cluster exists
	changes  []*change
	refusals []error
	backup   siterestore.Backup // once Apply has read it

	issuers     []*change             // may make the client's certificate
	credentials *contexts.Credentials // once one of them has
}

// change is the plan for one machine.
type change struct {
	*Machine
	enters  bool    // by init or join
	address address // if it enters
	prepare []step
}

// NewPlan does no I/O. Its error has one line for each reason to refuse a machine.
func NewPlan(r Request) (*Plan, error) {
	p := &Plan{Request: r}
	if p.chooseCluster(); len(p.refusals) > 0 {
		return nil, errors.Join(p.refusals...)
	}
	if !p.Creates() && r.Members != 0 {
		p.Warnings = append(p.Warnings, "--members is ignored, since the cluster exists already")
	}
	for _, m := range r.Machines {
		c := p.planMachine(m)
		p.checkDistinct(c)
		p.checkRestore(m)
		p.checkPreviousAccess(c)
		p.changes = append(p.changes, c)
	}
	for _, c := range p.entering() {
		p.checkCanCall(c)
	}
	p.issuers = p.chooseIssuers()
	return p, errors.Join(p.refusals...)
}

// chooseCluster takes the client's cluster, or else that of the machines, or else a new one.
func (p *Plan) chooseCluster() {
	p.cluster = p.Cluster
	var members, fresh []*Machine
	for _, m := range p.Machines {
		switch p.cluster = cmp.Or(p.cluster, m.Cluster); {
		case m.dataDir != "" && path.Clean(m.dataDir) != "/var/lib/clusterd":
			p.refuse(m, "its configuration has DataDir=%s, where this command can't see its cluster; "+fixByHand, m.dataDir)
		case m.Cluster == "" && m.Active:
			p.refuse(m, "clusterd runs there, with no identity in /var/lib/clusterd, so it may belong to another cluster; "+fixByHand)
		case m.Cluster == "":
			fresh = append(fresh, m)
		case m.JoinedAs != m.MachineID:
			p.refuse(m, "it is a clone of a member of cluster %s; stop clusterd there, and delete /var/lib/clusterd", m.Cluster)
		case m.Cluster != p.cluster:
			p.refuse(m, "it belongs to another cluster, %s; leave it out, or connect to that cluster: clusterctl --context NAME machine add %s", m.Cluster, m.Target)
		default:
			members = append(members, m)
		}
	}
	if p.Cluster != "" || len(p.refusals) > 0 {
		return
	}
	if len(members) == 0 {
		p.chooseFounder()
		return
	}
	m := members[0]
	switch {
	case len(fresh) > 0 && !m.isFounder() && p.Restore == nil:
		p.refuse(m, "it belongs to cluster %s, which is not this client's; leave it out to create a new cluster, or first run the command with %s alone", m.Cluster, m.Target)
	case !slices.ContainsFunc(members, func(m *Machine) bool { return m.control }):
		p.refuse(m, "it is not a control machine of its cluster, %s; name a control machine, too", m.Cluster)
	}
}

// chooseFounder keeps the choice of an interrupted plan, which may have created the cluster.
func (p *Plan) chooseFounder() {
	p.founder = p.Machines[0]
	for _, m := range p.Machines {
		if m.founder == "" {
			continue
		}
		i := slices.IndexFunc(p.Machines, func(o *Machine) bool { return o.MachineID == m.founder })
		if i < 0 {
			p.refuse(m, "an interrupted command was creating its cluster on %s; name that machine too, or delete %s on this one", m.founderTarget, pendingFile)
			continue
		}
		p.founder = p.Machines[i]
	}
	if p.Worker {
		p.refuse(p.founder, "a worker can't create a cluster; add the first machine without --worker")
	}
}

func (p *Plan) planMachine(m *Machine) *change {
	record, listed := p.recordOf(m)
	// The cluster doesn't list a machine that was removed, nor one that has joined but not started.
	unknown := p.Cluster != "" && !listed && !m.isFounder()
	c := &change{Machine: m, enters: m.Cluster == "" || unknown}
	if c.enters {
		p.checkSystem(m)
		var err error
		if c.address, err = p.chooseAddress(m); err != nil {
			p.refuse(m, "%v", err)
		}
		c.prepare = slices.Concat(p.planPackages(m), p.planFirewall(c))
	} else {
		p.checkOriginal(m)
		p.warnOfMember(m, record)
		if m.uninstalled {
			c.prepare = p.planReinstall(m, record)
		}
	}
	m.TakesCertificate = m.Login.SudoPassword && !p.staysAtPrevious(c)
	return c
}

func (p *Plan) recordOf(m *Machine) (_ api.Machine, listed bool) {
	if i := slices.IndexFunc(p.Listed, func(o api.Machine) bool { return o.ID == m.MachineID }); i >= 0 {
		return p.Listed[i], true
	}
	return api.Machine{}, false
}

// planReinstall is for a member whose package was removed. Its data may need the release that it ran.
func (p *Plan) planReinstall(m *Machine, record api.Machine) []step {
	release, _, _ := strings.Cut(record.Software, "+")
	isRelease := strings.Count(release, ".") >= 2 // a build from source may report only a commit
	pkg, err := p.Packages.For(m.Facts)
	if err != nil {
		p.refuse(m, "%v", err)
	} else if isRelease && sshhost.CompareVersions(pkg.Version, release) < 0 {
		p.refuse(m, "it ran clusterd %s, and the package is %s; name a newer one with --package", record.Software, pkg.Version)
	}
	return []step{installStep(m, pkg)}
}

func (m *Machine) isFounder() bool { return m.founder == m.MachineID }

// warnOfMember names what the user may expect, and what is not done to a member.
func (p *Plan) warnOfMember(m *Machine, record api.Machine) {
	if record.Drain {
		p.warn(m, "it stays drained; to place units there: clusterctl machine restore %s", record.Hostname)
	} else if record.Cordon {
		p.warn(m, "it stays cordoned; to place units there: clusterctl machine uncordon %s", record.Hostname)
	}
	if pkg, err := p.Packages.For(m.Facts); err == nil && m.Installed != "" && sshhost.CompareVersions(pkg.Version, m.Installed) > 0 {
		p.warn(m, "it keeps clusterd %s; for %s: clusterctl machine upgrade --all", m.Installed, pkg.Version)
	}
	if (p.Worker || p.Addresses[m.Target] != "") && !m.unfinished {
		p.warn(m, "it is a member already, and keeps its role and address")
	}
}

func (p *Plan) planPackages(m *Machine) (steps []step) {
	version := m.Installed
	switch pkg, err := p.Packages.For(m.Facts); {
	case err != nil && version == "":
		p.refuse(m, "%v", err)
		return nil
	case err == nil && sshhost.CompareVersions(pkg.Version, version) > 0:
		version = pkg.Version
		steps = append(steps, installStep(m, pkg))
		if m.NeedsSignature {
			p.warn(m, "%s", sshhost.SignatureAdvice(pkg))
		}
	case err == nil && pkg.Version != version:
		p.warn(m, "it keeps clusterd %s, which is newer than the package, %s", version, pkg.Version)
	}
	if lowest := p.lowestRelease(); sshhost.IsBefore(version, lowest) {
		p.refuse(m, "clusterd %s is too old for this cluster, which needs %s; name a newer package with --package", version, lowest)
	}
	if i := slices.IndexFunc(p.Listed, func(o api.Machine) bool { return o.Software != version }); i >= 0 {
		p.warn(m, "it will run clusterd %s, and %s runs %s; bring all to one version: clusterctl machine upgrade --all", version, p.Listed[i].Hostname, p.Listed[i].Software)
	}
	if len(m.Lacks) > 0 {
		steps = append(steps, recommendedStep(m))
	}
	return steps
}

// lowestRelease is the oldest release that a new machine may have: that of the newest control machine.
func (p *Plan) lowestRelease() string {
	lowest := version.Previous.String()
	for _, m := range p.Listed {
		if m.Member && sshhost.IsBefore(lowest, m.Release) {
			lowest = m.Release
		}
	}
	return lowest
}

func (p *Plan) planFirewall(c *change) (steps []step) {
	if p.KeepFirewall {
		return nil
	}
	p.warnOfFilters(c.Machine)
	for _, program := range c.Firewalls {
		steps = append(steps, firewallStep(c, program))
		if c.hasOtherWebServer() {
			p.warn(c.Machine, "%s are not opened in %s, since that would publish another program; to open them later: clusterctl help firewalls", portList(firewall.Ingress()), program)
		}
	}
	return steps
}

// Creates reports whether the plan creates an empty cluster.
func (p *Plan) Creates() bool { return p.founder != nil && p.Restore == nil }

// ChangesMachines is false if all that is left is to write the client's configuration.
func (p *Plan) ChangesMachines() bool {
	hasSteps := func(c *change) bool { return len(p.shownSteps(c)) > 0 }
	return slices.ContainsFunc(p.changes, hasSteps) || p.isRestoring()
}

// shownSteps are the changes of a machine that the user agrees to.
func (p *Plan) shownSteps(c *change) []step {
	steps := slices.Concat(c.prepare, p.membership(c, nil))
	if slices.Contains(p.issuers, c) {
		steps = append(steps, p.certificateStep(c))
	}
	return steps
}

// String lists each machine with its changes.
func (p *Plan) String() string {
	var b strings.Builder
	for _, c := range p.changes {
		fmt.Fprintf(&b, "%s: %s, %s, %s\n", c.Target, c.Hostname, c.System, c.Arch)
		steps := p.shownSteps(c)
		for _, s := range steps {
			fmt.Fprintf(&b, "  %s\n", s.text)
		}
		if len(steps) == 0 {
			b.WriteString("  no change: it is a member already\n")
		}
	}
	var joining []string
	for _, c := range p.where(func(c *change) bool { return c.enters && c.Machine != p.founder }) {
		joining = append(joining, c.Hostname)
	}
	if len(joining) > 0 && !p.Worker {
		fmt.Fprintf(&b, "%s may get the cluster's keys and a copy of its cluster store, with all secrets; --worker prevents that\n", strings.Join(joining, ", "))
	}
	if p.isRestoring() && p.founder == nil {
		b.WriteString("An interrupted restore is finished: volumes that have no data get their backups\n")
	}
	return b.String()
}
