package convert

import (
	"cmp"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/format"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/model"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/composed"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/container/oneoff"
)

// notForOneOffs are the keys, by section, that keep a service running, make it reachable, or
// would let its copy displace other units.
var notForOneOffs = map[string]string{
	"Unit":              "Description StartLimitIntervalSec StartLimitBurst",
	"Service":           "Type Restart RestartSec",
	container.Section:   "AutoUpdate Notify",
	unit.ComposeSection: "Service MustBeHealthy Optional Retries EndpointMode",
	cluster: `Global Instances Start After Conflicts Replaces Spread Priority Requests MinAvailable UpdateSettle UpdateOrder MayExit
		Name Route RoutePort RouteCertificate Address AddressLink AddressCommand AddressSecret Quorum HealthCheck`,
}

func flagPlace(name string) compose.Place { return compose.Place{File: "--" + name} }

// isOneOff says whether the service stands for its one-off copy.
func (s *service) isOneOff() bool {
	return s.p.request.OneOff != nil && s.p.request.OneOff.Service == s.Name
}

// applyRunFlags changes the service of a one-off copy before it is converted.
func (s *service) applyRunFlags() {
	if !s.isOneOff() {
		return
	}
	o := s.p.request.OneOff
	if len(s.PostStart)+len(s.PreStop) > 0 {
		s.p.decide(oneOffKind, "post_start and pre_stop of %s are not run", s.Name)
	}
	s.PostStart, s.PreStop, s.Logging, s.MacAddress, s.StdinOpen, s.Tty = nil, nil, nil, "", false, false
	if o.HasCommand || o.Entrypoint != nil {
		s.Command = nil
	}
	if o.Entrypoint != nil {
		if err := s.Entrypoint.DecodeMapstructure(*o.Entrypoint); err != nil {
			s.p.fail(flagPlace("entrypoint"), err.Error(), "close its quotes")
		}
	}
	s.User, s.WorkingDir = cmp.Or(o.User, s.User), cmp.Or(o.WorkDir, s.WorkingDir)
	s.CapAdd, s.CapDrop = append(except(s.CapAdd, o.CapDrop), o.CapAdd...), append(except(s.CapDrop, o.CapAdd), o.CapDrop...)
	for _, label := range o.Labels {
		name, value, _ := strings.Cut(label, "=")
		s.Labels = s.Labels.Add(name, value)
	}
	if len(o.Publish) > 0 {
		s.Ports = nil
	}
	for _, text := range o.Publish {
		ports, err := types.ParsePortConfig(text)
		if s.Ports = append(s.Ports, ports...); err != nil {
			s.p.fail(flagPlace("publish"), err.Error(), "write for example 8080:80")
		}
	}
	for _, text := range o.Volumes {
		s.addRunVolume(text)
	}
	variables, err := model.ReadEnvFiles(s.p.Environment, o.EnvFiles)
	if err != nil {
		s.p.fail(flagPlace("env-from-file"), err.Error(), "name a file with lines of NAME=value")
	}
	s.p.out.Variables = types.NewMappingWithEquals(o.Variables).Resolve(s.p.Environment.Resolve).ToMapping().Merge(variables).Values()
}

func except(list, unwanted []string) []string {
	return slices.DeleteFunc(list, func(s string) bool { return slices.Contains(unwanted, s) })
}

// oneOffKind marks the lines of the plan that are about the copy alone.
const oneOffKind = "run"

func (s *service) addRunVolume(text string) {
	v, err := format.ParseVolume(text)
	if err != nil {
		s.p.fail(flagPlace("volume"), err.Error(), "write for example data:/data")
		return
	}
	if below, _ := filepath.Rel(s.p.Dir, v.Source); filepath.IsLocal(below) { // as from $PWD
		v.Source = "./" + below
	}
	_, isLocal := besideFile(v)
	switch _, declared := s.p.Volumes[v.Source]; {
	case isLocal && !v.ReadOnly:
		s.p.fail(flagPlace("volume"), "the container runs on a machine, and can't write to "+v.Source+" here", "add :ro to send the files along, and redirect the command's output to get data back")
	case v.Type == types.VolumeTypeBind && !isLocal:
		s.p.decide(oneOffKind, "%s is a path of the container's machine, not of this computer", v.Source)
	case v.Type == types.VolumeTypeVolume && v.Source != "" && !declared:
		s.p.Volumes = maps.Collect(maps.All(s.p.Volumes)) // it may be nil
		s.p.Volumes[v.Source] = types.VolumeConfig{Name: v.Source}
	}
	s.Volumes = append(slices.DeleteFunc(s.Volumes, func(own types.ServiceVolumeConfig) bool { return path.Clean(own.Target) == path.Clean(v.Target) }), v)
}

// keepOnlyOneOff reduces the converted project to the copy, and to what must be built or stored for it.
func (p *project) keepOnlyOneOff() {
	o := p.request.OneOff
	if o == nil {
		return
	}
	s := p.service(o.Service)
	if s == nil {
		p.fail(p.At("services", o.Service), "the service is left out of the project, so it can't be run", "see its line in clusterctl apply --dry-run")
		return
	}
	t := s.oneOffText(o)
	named := map[string]bool{}
	image := ""
	for _, l := range t.lines {
		for word := range strings.FieldsFuncSeq(l.Value, func(r rune) bool { return strings.ContainsRune(`=:,"`, r) }) {
			named[word] = true
		}
		if l.Key == "Image" {
			image = l.Value
		}
	}
	out := &p.out
	out.Units = slices.DeleteFunc(out.Units, func(u compose.Unit) bool { return !strings.Contains(string(u.Text), "\nImageTag="+image+"\n") })
	out.Needs.Secrets = slices.DeleteFunc(out.Needs.Secrets, func(s compose.Secret) bool { return !named[s.Name] })
	out.Needs.Seeds = slices.DeleteFunc(out.Needs.Seeds, func(s compose.Seed) bool { return !named[s.Volume] })
	out.Plan = slices.DeleteFunc(out.Plan, func(d compose.Decision) bool { return d.Kind != oneOffKind })
	p.add(s.stem+"-run-"+o.ID+container.Suffix, s.Name, t)
}

// oneOffText derives the copy from the finished lines of its service.
func (s *service) oneOffText(o *compose.OneOff) *text {
	t := &text{place: s.place}
	t.set(s.place, "Unit", "Description", "compose run "+s.Name)
	runs := slices.Contains(o.Launched, unit.Name(s.names()[0]+".service"))
	for _, l := range s.lines {
		if s.keepsInOneOff(&l, o, runs) {
			t.lines = append(t.lines, l)
		}
	}
	s.fillTemplates(t, "1")
	if !o.NoDeps {
		t.set(s.place, unit.ComposeSection, composed.KeyService, s.Name+"-run-"+o.ID)
	}
	// These services have a volume of that name on each of their machines.
	switch {
	case len(s.volumes) == 0:
	case s.global:
		t.drop(cluster, "Data")
		t.set(s.place, cluster, "Data", "fresh")
	case runs && (s.hasDataPolicy() || s.isTemplate()):
		t.set(s.place, cluster, "MachineOf", s.names()[0]+".service")
	}
	t.set(s.place, container.Section, "HealthCmd", "none")
	t.set(s.place, container.Section, "Annotation", oneoff.Annotation)
	t.set(s.place, cluster, "MayExit", "yes")
	return t
}

// keepsInOneOff says whether the copy gets a line of its service, and adapts it. runs says that
// the service itself is started.
func (s *service) keepsInOneOff(l *line, o *compose.OneOff, runs bool) bool {
	if slices.Contains(strings.Fields(notForOneOffs[l.Section]), l.Key) {
		return false
	}
	switch l.Key {
	case "After", composed.KeyAwaitsHealth:
		return !o.NoDeps
	case "PublishPort":
		return o.ServicePorts || len(o.Publish) > 0
	case "Secret":
		_, variable, _ := strings.Cut(l.Value, ",type=env,target=")
		return variable == "" || !slices.ContainsFunc(s.p.out.Variables, func(v string) bool { return strings.HasPrefix(v, variable+"=") })
	case "Copies", "MaxLoss", "Backup", "BackupSecret", "BackupKeep", "DataMax", "DataFree":
		return !runs // the copy then joins the service's group, whose settings it must not change
	case "MachineOf": // it would wait for ever for a unit that is stopped
		isStopped := func(name string) bool {
			return strings.HasPrefix(name, s.p.Name+"-") && !slices.Contains(o.Launched, unit.Name(name))
		}
		l.Value = strings.Join(slices.DeleteFunc(strings.Fields(l.Value), isStopped), " ")
		return l.Value != ""
	case "Network":
		l.Value = oneOffNetwork(l.Value, o)
	}
	return !strings.HasPrefix(l.Key, "Health") && !strings.HasPrefix(l.Value, "--health-")
}

// oneOffNetwork takes the service's names and addresses from a value of Network=.
func oneOffNetwork(value string, o *compose.OneOff) string {
	name, list, _ := strings.Cut(value, ":")
	if !strings.HasSuffix(name, ".network") {
		return value
	}
	options := slices.DeleteFunc(strings.Split(list, ","), func(option string) bool { return !o.UseAliases || !strings.HasPrefix(option, "alias=") })
	if o.Name != "" {
		options = append(options, "alias="+o.Name)
	}
	return strings.TrimSuffix(name+":"+strings.Join(options, ","), ":")
}
