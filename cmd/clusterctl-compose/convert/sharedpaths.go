package convert

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/paths"
	"github.com/clusterd/clusterd/cmd/internal/compose"
)

// pathUser is a service that mounts a path beside the file.
type pathUser struct {
	*service
	target string
}

// hasUsed says whether a unit of this project has had a volume.
func (p *project) hasUsed(volume string) bool {
	return slices.ContainsFunc(p.request.VolumePlaces[volume].Units, func(unit string) bool {
		name, ours := strings.CutPrefix(strings.TrimSuffix(unit, ".service"), p.Name+"-")
		return ours && (p.service(name) != nil || p.service(strings.TrimRight(name, "-0123456789")) != nil)
	})
}

// neighbours returns the projects with which this one may have paths in common.
func (p *project) neighbours() []paths.Neighbour {
	projects := map[string]bool{}
	for _, volume := range p.request.Volumes {
		if other := paths.ProjectOf(volume); other != "" && other != p.Name && !p.request.Separate {
			projects[other] = projects[other] || p.hasUsed(volume)
		}
	}
	return paths.Neighbours(p.Dir, projects)
}

// obstacle says why a path's services can't begin to share a volume: one of another project, or a
// new one if the name is empty. Without an obstacle it is empty.
func (p *project) obstacle(users []pathUser, volume string) string {
	if p.hasUsed(volume) {
		return ""
	}
	if volume == "" && p.deployed().MayNotSeed {
		return "only an admin can fill a volume"
	}
	machine := p.request.VolumePlaces[volume].Machine
	for _, s := range users {
		switch now := s.now(); {
		case s.global, s.replicas > 1 && now.Text != "":
			return s.Name + " runs on several machines"
		case !now.Stays || now.Machine == "":
		case cmp.Or(machine, now.Machine) != now.Machine:
			return fmt.Sprintf("%s has its data on %s, not on %s", s.Name, now.Machine, machine)
		default:
			machine = now.Machine
		}
	}
	return ""
}

// describeCopies says where the content of a path parts from what others see of it.
func (p *project) describeCopies(at compose.Place, name string, d *paths.Path, user pathUser) {
	shown, inside := paths.Shown(name), user.Name+":"+user.target
	if len(d.Unshared) > 0 && !p.request.Separate {
		p.warn(at, shown+" is not shared with the volume "+strings.Join(d.Unshared, ", ")+" of another project",
			"if both mean the same files, mount that volume by its name, with external: true")
	}
	if d.Kind != paths.Volume {
		return
	}
	file := "/FILE"
	if d.IsFile {
		file = ""
	}
	if paths.IsForExchange(name) && !d.IsFile {
		p.decide("volume", "to fetch what %s writes to %s: clusterctl compose cp %s/. %[2]s", user.Name, shown, inside)
	}
	if d.Sent != nil {
		fix := fmt.Sprintf("copy each with clusterctl compose cp %s %s, or put the path into Files of x-cluster if no service writes to it",
			shown+file, inside+file)
		if !d.IsData {
			fix = fmt.Sprintf("to deploy them, add %s to Files of x-cluster; if it is the service's data, add it to Volumes there", shown)
		}
		p.out.Needs.Sent = append(p.out.Needs.Sent, compose.Sent{Seed: *d.Sent, Fix: fix, IsGuessed: !d.IsData})
	}
}
