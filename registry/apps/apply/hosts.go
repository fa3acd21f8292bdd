package apply

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// hosts are the machines that are alive, as far as checking unit files goes.
type hosts struct {
	machines []host      // by id
	versions []versionOf // of their systemds, the newest first
}

// host is a machine and its systemd.
type host struct {
	id       registry.MachineID
	machine  string // its name, for people
	hostname string
	metadata map[string]string
	version  string // as its systemd says it
	systemd  int    // the number that version begins with; 0: not known
}

func liveHosts(view registry.View) hosts {
	var all []host
	for id, rec := range registry.Under[registry.MachineID](view, registry.MachinesPrefix) {
		m, err := registry.Decode[registry.Machine](rec)
		if _, alive := view.Get(registry.AliveKey(id)); !alive || err != nil {
			continue
		}
		settings := registry.Lookup[registry.Settings](view, registry.SettingsKey(id)) // unreadable settings count as empty
		_, control := view.Get(registry.MemberKey(id))
		all = append(all, host{
			id: id, machine: cmp.Or(m.GetHostname(), id.Short()), hostname: m.GetHostname(),
			metadata: registry.WithControl(registry.Selectable(m, settings), control),
			version:  m.GetFacts()[registry.FactSystemd], systemd: registry.SystemdNumber(m.GetFacts()[registry.FactSystemd]),
		})
	}
	return hostsOf(all)
}

func hostsOf(machines []host) hosts { return hosts{machines, byVersion(machines)} }

// candidates are the machines that a unit's MachineID= and MachineMetadata= allow,
// or all machines if none matches. It makes no difference if they all have the
// same systemd.
func (all hosts) candidates(name unit.Name, f *unit.File) hosts {
	if len(all.versions) < 2 {
		return all
	}
	o, err := f.Options(name)
	if err != nil || o.MachineID == "" && len(o.Requirements) == 0 {
		return all
	}
	var some []host
	for _, m := range all.machines {
		lacks := func(r unit.Requirement) bool { return r.Lacks(m.metadata) != "" }
		if strings.HasPrefix(string(m.id), o.MachineID) || m.hostname == o.MachineID {
			if !slices.ContainsFunc(o.Requirements, lacks) {
				some = append(some, m)
			}
		}
	}
	if len(some) == 0 {
		return all
	}
	return hostsOf(some)
}

// verifier returns the machine whose systemd should check a unit's file: here, if
// the unit may be placed here and no machine has a newer systemd, else the first
// machine that has the newest. The result is false if there is none.
func (all hosts) verifier(name unit.Name, f *unit.File, here registry.MachineID) (host, bool) {
	var best host
	for _, m := range all.candidates(name, f).machines {
		if m.systemd > best.systemd || m.systemd == best.systemd && m.id == here {
			best = m
		}
	}
	return best, best.systemd > 0
}

// verifyTask is the files that one machine should check.
type verifyTask struct {
	to      host
	request api.VerifyRequest
}

// split gives each file of a request to the machine that should check it. Files
// that no live machine can check are left out.
func (all hosts) split(r api.VerifyRequest, parsed []*unit.File, here registry.MachineID) []verifyTask {
	var tasks []verifyTask
	for i, file := range r.Files {
		m, ok := all.verifier(file.Name, parsed[i], here)
		if !ok {
			continue
		}
		at := slices.IndexFunc(tasks, func(e verifyTask) bool { return e.to.id == m.id })
		if at < 0 {
			at = len(tasks)
			tasks = append(tasks, verifyTask{m, api.VerifyRequest{AllowUnknown: r.AllowUnknown, Alone: r.Alone}})
		}
		tasks[at].request.Files = append(tasks[at].request.Files, file)
	}
	return tasks
}

// askedMax is how many machines are asked to check a file before the check is
// left to the machines where the unit starts.
const askedMax = 3

// like returns m and a few other machines with the same systemd.
func (all hosts) like(m host) []host {
	few := []host{m}
	for _, other := range all.machines {
		if len(few) < askedMax && other.systemd == m.systemd && other.id != m.id {
			few = append(few, other)
		}
	}
	return few
}

// versionOf is a systemd that some machines have.
type versionOf struct {
	host   // the first of them
	others int
}

func (v versionOf) String() string {
	switch v.others {
	case 0:
		return fmt.Sprintf("%s runs systemd %d", v.machine, v.systemd)
	case 1:
		return fmt.Sprintf("%s and another machine run systemd %d", v.machine, v.systemd)
	}
	return fmt.Sprintf("%s and %d other machines run systemd %d", v.machine, v.others, v.systemd)
}

// byVersion groups machines by the systemd they have, the newest first; those
// that don't say are left out.
func byVersion(machines []host) []versionOf {
	var found []versionOf
	for _, m := range machines {
		i := slices.IndexFunc(found, func(v versionOf) bool { return v.systemd == m.systemd })
		switch {
		case m.systemd == 0:
		case i < 0:
			found = append(found, versionOf{host: m})
		default:
			found[i].others++
		}
	}
	slices.SortStableFunc(found, func(a, b versionOf) int { return b.systemd - a.systemd })
	return found
}
