package outline

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/compose-spec/compose-go/v2/utils"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/model"
	"github.com/clusterd/clusterd/cmd/clusterctl-compose/replaced"
	"github.com/clusterd/clusterd/cmd/internal/compose"
)

// Project answers a request that has a query.
func Project(ctx context.Context, r compose.Request) *compose.Project {
	out := &compose.Project{Outline: &compose.Outline{}}
	if err := fill(ctx, r, out); err != nil {
		out.Errors = strings.Split(err.Error(), "\n")
	}
	return out
}

func fill(ctx context.Context, r compose.Request, out *compose.Project) (err error) {
	r, out.Warnings, err = model.Find(r)
	if out.Name = r.Name; err != nil || len(r.Files) == 0 {
		return err
	}
	m, err := model.Load(ctx, r)
	if err != nil {
		return err
	}
	o := out.Outline
	out.Name, o.Files, o.EnvFiles, o.Dir = m.Name, r.Files, r.EnvFiles, r.Dir
	o.Renamed = m.Renamed
	o.RemoveOrphans = utils.StringToBool(m.Environment["COMPOSE_REMOVE_ORPHANS"])
	o.IgnoreOrphans = utils.StringToBool(m.Environment["COMPOSE_IGNORE_ORPHANS"])
	all, leftOut := m.AllServices(), replaced.Find(m.Services)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		_, active := m.Services[name]
		s := service(name, all[name], active)
		_, s.LeftOut = leftOut[name]
		o.Services = append(o.Services, s)
	}
	for _, key := range m.VolumeNames() {
		v := m.Volumes[key]
		o.Volumes = append(o.Volumes, compose.Volume{Key: key, Name: v.Name, Foreign: bool(v.External) || len(v.DriverOpts) > 0})
	}
	if r.Query.Config != "" {
		out.Warnings = append(out.Warnings, m.Warnings...)
		o.Config, err = config(m, r)
	}
	return err
}

func service(name string, c types.ServiceConfig, active bool) compose.Service {
	s := compose.Service{Name: name, Image: c.Image, Profiles: c.Profiles, Active: active, HasPreStop: len(c.PreStop) > 0, ScaledToZero: c.GetScale() == 0, DependsOn: slices.Sorted(maps.Keys(c.DependsOn))}
	s.NeedsHealthy = slices.DeleteFunc(slices.Clone(s.DependsOn), func(other string) bool {
		return !c.DependsOn[other].Required || c.DependsOn[other].Condition != types.ServiceConditionHealthy
	})
	s.RestartsWith = slices.DeleteFunc(slices.Clone(s.DependsOn), func(other string) bool { return !c.DependsOn[other].Restart })
	for _, v := range c.Volumes {
		if v.Type == types.VolumeTypeVolume && v.Source != "" {
			s.Volumes = append(s.Volumes, v.Source)
		}
	}
	return s
}

// config is the merged file. Its paths stay relative: an absolute one would be a path of a machine.
func config(m *model.Model, r compose.Request) ([]byte, error) {
	p, err := m.WithSelectedServices(r.Services)
	if err != nil {
		return nil, err
	}
	p = p.WithoutUnnecessaryResources()
	marshal := p.MarshalYAML
	if r.Query.Config == "json" {
		marshal = p.MarshalJSON
	}
	text, err := marshal()
	text = bytes.ReplaceAll(text, []byte("$"), []byte("$$")) // so that it can be read again
	return append(bytes.TrimSuffix(text, []byte("\n")), '\n'), err
}
