package convert

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/model"
	"github.com/clusterd/clusterd/cmd/clusterctl-compose/paths"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit/app/scope"
)

// project is one conversion.
type project struct {
	*model.Model
	report
	request compose.Request
	out     compose.Project

	services []*service // by name
	demands  map[string]demand
	networks map[string]network
	named    nameIndex
	paths    map[string]*paths.Path
	files    map[string]compose.File
	left     leftOut
	disputed map[string]bool // the private variables that have several values
	swarm    string          // see swarmSign
}

// Project converts the files of a request.
func Project(ctx context.Context, r compose.Request) *compose.Project {
	m, err := model.Load(ctx, r)
	p := &project{Model: m, request: r, networks: map[string]network{}, files: map[string]compose.File{}}
	if m != nil {
		p.out.Warnings = m.Warnings
	}
	if err != nil {
		p.out.Errors = strings.Split(err.Error(), "\n")
		return &p.out
	}
	p.out.Name, p.out.Unkept = m.Name, map[string][]string{}
	p.topLevel()
	p.listExternal()
	p.swarm = p.swarmSign()
	extended := p.KeysWith(extension)
	p.leaveOut()
	p.out.LeftOut = p.leftOutNames()
	p.demands, p.disputed = demandsOf(p.Services), p.disputedVariables()
	for _, name := range m.ServiceNames() {
		p.services = append(p.services, p.newService(m.Services[name]))
	}
	if r.OneOff == nil { // its flags can replace a mount
		p.reportUnread(extended)
	}
	p.indexNames()
	p.decidePaths()
	for _, s := range p.services {
		s.mounts.addAll()
		s.shape()
	}
	p.leftBehind()
	for _, s := range p.services {
		s.convert()
		s.takeOver()
	}
	p.endpoints()
	p.routes()
	p.keepTogether()
	for _, s := range p.services {
		s.finish()
		s.addTimer()
	}
	p.keepOnlyOneOff()
	for _, name := range slices.Sorted(maps.Keys(p.files)) {
		p.out.Files = append(p.out.Files, p.files[name])
	}
	p.out.Warnings, p.out.Errors = append(p.out.Warnings, p.warnings.lines(p.Hide)...), p.errors.lines(p.Hide)
	return &p.out
}

func (p *project) topLevel() {
	if len(p.Name) > scope.NameMax {
		p.fail(p.At("name"), fmt.Sprintf("the project's name has %d bytes, and may have %d", len(p.Name), scope.NameMax), "write a shorter name:, or give --set NAME")
	}
	if len(p.Services) == 0 && len(p.DisabledServices) > 0 {
		p.fail(p.At("services"), "every service belongs to a profile", "choose one with --profile NAME")
	} else if len(p.Services) == 0 {
		p.fail(p.At("services"), "there is no service", "write one; to remove a project, use clusterctl destroy --set")
	}
	if len(p.Jobs) > 0 {
		p.fail(p.At("jobs"), "jobs are not supported", "write a service with deploy.mode: replicated-job, or a timer unit")
	}
	for _, profile := range p.request.Profiles {
		if all := p.AllServices(); profile != "*" && !slices.Contains(all.GetProfiles(), profile) {
			p.fail(p.At("services"), "no service has the profile "+profile, "correct --profile")
		}
	}
}

// listExternal names the volumes and secrets that are not the project's, also those of inactive services.
func (p *project) listExternal() {
	for _, v := range p.Volumes {
		if v.External {
			p.out.ExternalVolumes = append(p.out.ExternalVolumes, v.Name)
		}
	}
	for _, s := range p.Secrets {
		if s.External {
			p.out.ExternalSecrets = append(p.out.ExternalSecrets, s.Name)
		}
	}
	for _, c := range p.Configs {
		if c.External {
			p.out.ExternalSecrets = append(p.out.ExternalSecrets, c.Name)
		}
	}
	slices.Sort(p.out.ExternalVolumes)
	slices.Sort(p.out.ExternalSecrets)
}

func (p *project) service(name string) *service {
	if i, found := slices.BinarySearchFunc(p.services, name, func(s *service, name string) int { return strings.Compare(s.Name, name) }); found {
		return p.services[i]
	}
	return nil
}

// decide adds a line to the plan.
func (p *project) decide(kind, format string, args ...any) {
	if d := (compose.Decision{Kind: kind, Text: fmt.Sprintf(format, args...)}); !slices.Contains(p.out.Plan, d) {
		p.out.Plan = append(p.out.Plan, d)
	}
}

// own returns the name of a volume or network that the project creates. One with name: is the same
// in every project, except in a separate copy.
func (p *project) own(name string) string {
	if p.request.Separate && !strings.HasPrefix(name, p.Name+"_") {
		return p.Name + "_" + name
	}
	return name
}

// add adds a unit to the project.
func (p *project) add(file, service string, t *text) {
	if slices.ContainsFunc(p.out.Units, func(u compose.Unit) bool { return u.File == file }) {
		if service != "" {
			p.fail(t.place, "another service has a unit of the same name", "rename one of them")
		}
		return
	}
	if p.request.Separate && !strings.HasSuffix(file, ".build") {
		t.set(t.place, cluster, scope.KeyName, p.Name)
	}
	p.out.Units = append(p.out.Units, t.unit(file, service))
}
