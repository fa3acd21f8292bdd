package upgradecmd

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// freeBytesMin holds the package and a second copy of the programs. With less, the installation
// could fill the disk under etcd and the units.
const freeBytesMin = 512 << 20

// machine is one that the user has chosen, as it was before the upgrade.
type machine struct {
	api.Machine
	// unreached is why nothing below is known.
	unreached error
	target    string
	host      host
	facts     sshhost.Facts
	services  services
}

func (m machine) name() string { return output.MachineName(m.Machine) }

// version can be compared with a package's.
func (m machine) version() string {
	return cmp.Or(m.facts.Installed, m.services.version)
}

// step is the upgrade of one machine.
type step struct {
	machine
	to sshhost.Package
}

// plan has each chosen machine once.
type plan struct {
	steps   []step
	current []machine
}

// CheckReleases refuses a cluster with a machine that can't run beside this release. A dead one is
// upgraded by hand before it returns.
func CheckReleases(all []api.Machine) error {
	var names []string
	for _, m := range all {
		// A control machine of a release that is too old reports no release at all.
		isTooOld := m.Software != "" && sshhost.IsBefore(m.Release, version.Previous.String())
		if isTooOld && m.State != api.StateDead {
			names = append(names, fmt.Sprintf("%s (%s)", output.MachineName(m), m.Software))
		}
	}
	if len(names) == 0 {
		return nil
	}
	return api.OlderClusterd.Errorf("%v can't run beside clusterd on %s; %s",
		version.Current, phrase.SomeOf(names), api.WayForward)
}

// newPlan returns the steps in their order, or why each unsuitable machine is so.
func newPlan(machines []machine, packages sshhost.Packages) (p plan, _ error) {
	var refusals []error
	for _, m := range machines {
		switch to, needed, err := m.needs(packages); {
		case err != nil:
			refusals = append(refusals, fmt.Errorf("%s: %w", m.name(), err))
		case needed:
			p.steps = append(p.steps, step{m, to})
		default:
			p.current = append(p.current, m)
		}
	}
	slices.SortFunc(p.steps, func(a, b step) int {
		return cmp.Or(turn(a.Machine)-turn(b.Machine), cmp.Compare(a.name(), b.name()))
	})
	return p, errors.Join(refusals...)
}

// turn puts control machines first. One that is down begins, since the majority can spare it, and
// the leader ends, which saves elections.
func turn(m api.Machine) int {
	switch {
	case !m.Member:
		return 3
	case !isUp(m):
		return 0
	case m.Leader:
		return 2
	}
	return 1
}

// needs returns a machine's package, and whether it has to be installed. That includes an
// installation that was cut short.
func (m machine) needs(packages sshhost.Packages) (to sshhost.Package, needed bool, err error) {
	if m.unreached != nil {
		newest := slices.MaxFunc(packages, func(a, b sshhost.Package) int { return sshhost.CompareVersions(a.Version, b.Version) })
		if m.Software == newest.Version { // upgraded by hand
			return to, false, nil
		}
		return to, false, m.unreached
	}
	if to, err = packages.For(m.facts); err != nil {
		return to, false, err
	}
	s := m.services
	runsInstalled := s.state == "active" && len(s.outdated) == 0
	switch {
	case sshhost.CompareVersions(to.Version, m.version()) < 0:
		err = fmt.Errorf("it has %s, which is newer than the package's %s; use a newer package, or downgrade by hand: clusterctl help upgrade", m.version(), to.Version)
	case m.facts.Installed == to.Version && runsInstalled:
		return to, false, nil
	case s.program != "/usr/bin/clusterd":
		err = fmt.Errorf("its clusterd.service starts %q, which the package doesn't replace; upgrade it in the way that it was installed", s.program)
	case s.forbidden:
		err = errors.New("its /usr/sbin/policy-rc.d forbids restarting clusterd; allow that, or upgrade it by hand")
	case m.facts.FreeBytes < freeBytesMin:
		err = fmt.Errorf("%d MiB of its disk are free, and the upgrade needs %d; see there: df /usr /var/lib /var/cache", m.facts.FreeBytes>>20, freeBytesMin>>20)
	case s.state == "inactive":
		err = errors.New("its clusterd is stopped; start it there: systemctl start clusterd")
	}
	return to, true, err
}

// warnings are what the user should know before the answer. all are the cluster's machines.
func (p plan) warnings(all []api.Machine) (texts []string) {
	last, chosen := p.steps[len(p.steps)-1], p.machines()
	for _, m := range all {
		if m.Software == last.to.Version || slices.ContainsFunc(chosen, func(c machine) bool { return c.ID == m.ID }) {
			continue
		}
		text := fmt.Sprintf("%s is not chosen, and stays at %s", output.MachineName(m), m.Software)
		if m.Member && !last.Member {
			text += "; it is a control machine, and those should be upgraded first"
		}
		texts = append(texts, text)
	}
	return texts
}

func (p plan) machines() []machine {
	return append(output.Map(p.steps, func(s step) machine { return s.machine }), p.current...)
}
