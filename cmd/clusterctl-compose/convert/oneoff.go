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

// oneOffRun turns a service into the single container of compose run, with that command's flags.
type oneOffRun struct{ *service }

// isOneOff says whether the service stands for its one-off copy.
func (s *service) isOneOff() bool {
	return s.p.request.OneOff != nil && s.p.request.OneOff.Service == s.Name
}

// applyFlags changes the service of a one-off copy before it is converted.
func (run oneOffRun) applyFlags() {
	if !run.isOneOff() {
		return
	}
	o := run.p.request.OneOff
	if len(run.PostStart)+len(run.PreStop) > 0 {
		run.p.decide(oneOffKind, "post_start and pre_stop of %s are not run", run.Name)
	}
	run.PostStart, run.PreStop, run.Logging, run.MacAddress, run.StdinOpen, run.Tty = nil, nil, nil, "", false, false
	if o.HasCommand || o.Entrypoint != nil {
		run.Command = nil
	}
	if o.Entrypoint != nil {
		if err := run.Entrypoint.DecodeMapstructure(*o.Entrypoint); err != nil {
			run.p.fail(flagPlace("entrypoint"), err.Error(), "close its quotes")
		}
	}
	run.User, run.WorkingDir = cmp.Or(o.User, run.User), cmp.Or(o.WorkDir, run.WorkingDir)
	run.CapAdd, run.CapDrop = append(except(run.CapAdd, o.CapDrop), o.CapAdd...), append(except(run.CapDrop, o.CapAdd), o.CapDrop...)
	for _, label := range o.Labels {
		name, value, _ := strings.Cut(label, "=")
		run.Labels = run.Labels.Add(name, value)
	}
	if len(o.Publish) > 0 {
		run.Ports = nil
	}
	for _, text := range o.Publish {
		ports, err := types.ParsePortConfig(text)
		if run.Ports = append(run.Ports, ports...); err != nil {
			run.p.fail(flagPlace("publish"), err.Error(), "write for example 8080:80")
		}
	}
	for _, text := range o.Volumes {
		run.addVolume(text)
	}
	variables, err := model.ReadEnvFiles(run.p.Environment, o.EnvFiles)
	if err != nil {
		run.p.fail(flagPlace("env-from-file"), err.Error(), "name a file with lines of NAME=value")
	}
	run.p.out.Variables = types.NewMappingWithEquals(o.Variables).Resolve(run.p.Environment.Resolve).ToMapping().Merge(variables).Values()
}

func except(list, unwanted []string) []string {
	return slices.DeleteFunc(list, func(s string) bool { return slices.Contains(unwanted, s) })
}

// oneOffKind marks the lines of the plan that are about the copy alone.
const oneOffKind = "run"

func (run oneOffRun) addVolume(text string) {
	v, err := format.ParseVolume(text)
	if err != nil {
		run.p.fail(flagPlace("volume"), err.Error(), "write for example data:/data")
		return
	}
	if below, _ := filepath.Rel(run.p.Dir, v.Source); filepath.IsLocal(below) { // as from $PWD
		v.Source = "./" + below
	}
	_, isLocal := besideFile(v)
	switch _, declared := run.p.Volumes[v.Source]; {
	case isLocal && !v.ReadOnly:
		run.p.fail(flagPlace("volume"), "the container runs on a machine, and can't write to "+v.Source+" here", "add :ro to send the files along, and redirect the command's output to get data back")
	case v.Type == types.VolumeTypeBind && !isLocal:
		run.p.decide(oneOffKind, "%s is a path of the container's machine, not of this computer", v.Source)
	case v.Type == types.VolumeTypeVolume && v.Source != "" && !declared:
		run.p.Volumes = maps.Collect(maps.All(run.p.Volumes)) // it may be nil
		run.p.Volumes[v.Source] = types.VolumeConfig{Name: v.Source}
	}
	run.Volumes = append(slices.DeleteFunc(run.Volumes, func(own types.ServiceVolumeConfig) bool { return path.Clean(own.Target) == path.Clean(v.Target) }), v)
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
	t := s.oneOff.unitText(o)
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

// unitText derives the copy from the finished lines of its service.
func (run oneOffRun) unitText(o *compose.OneOff) *text {
	t := &text{place: run.place}
	t.set(run.place, "Unit", "Description", "compose run "+run.Name)
	runs := slices.Contains(o.Launched, unit.Name(run.names()[0]+".service"))
	for _, l := range run.lines {
		if run.keeps(&l, o, runs) {
			t.lines = append(t.lines, l)
		}
	}
	run.fillTemplates(t, "1")
	if !o.NoDeps {
		t.set(run.place, unit.ComposeSection, composed.KeyService, run.Name+"-run-"+o.ID)
	}
	// These services have a volume of that name on each of their machines.
	switch {
	case len(run.volumes) == 0:
	case run.global:
		t.drop(cluster, "Data")
		t.set(run.place, cluster, "Data", "fresh")
	case runs && (run.xCluster.hasDataPolicy() || run.isTemplate()):
		t.set(run.place, cluster, "MachineOf", run.names()[0]+".service")
	}
	t.set(run.place, container.Section, "HealthCmd", "none")
	t.set(run.place, container.Section, "Annotation", oneoff.Annotation)
	t.set(run.place, cluster, "MayExit", "yes")
	return t
}

// keeps says whether the copy gets a line of its service, and adapts it. runs says that
// the service itself is started.
func (run oneOffRun) keeps(l *line, o *compose.OneOff, runs bool) bool {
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
		return variable == "" || !slices.ContainsFunc(run.p.out.Variables, func(v string) bool { return strings.HasPrefix(v, variable+"=") })
	case "Copies", "MaxLoss", "Backup", "BackupSecret", "BackupKeep", "DataMax", "DataFree":
		return !runs // the copy then joins the service's group, whose settings it must not change
	case "MachineOf": // it would wait for ever for a unit that is stopped
		isStopped := func(name string) bool {
			return strings.HasPrefix(name, run.p.Name+"-") && !slices.Contains(o.Launched, unit.Name(name))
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
