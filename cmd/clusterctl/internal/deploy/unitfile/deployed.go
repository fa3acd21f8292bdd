package unitfile

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress/declare"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// AddVolumes tells a conversion which volumes the cluster has.
func (c *Compose) AddVolumes(ctx context.Context, client *api.Client) error {
	list, err := client.Volumes(ctx)
	c.Request.Volumes = []string{}
	c.Request.VolumePlaces = map[string]compose.VolumePlace{}
	for _, v := range list.Volumes {
		if v.SetAside { // a service of that name must not go on with it
			continue
		}
		c.Request.Volumes = append(c.Request.Volumes, v.Name)
		place := compose.VolumePlace{Machine: api.NameOfMachine(v.Machine, v.Hostname)}
		for _, name := range v.Units {
			place.Units = append(place.Units, string(name))
		}
		c.Request.VolumePlaces[v.Name] = place
	}
	return err
}

// ReadWithDeployed converts a project, and again if its units depend on what the cluster has. Only a
// first conversion tells which application that is.
func (c *Compose) ReadWithDeployed(ctx context.Context, client *api.Client) error {
	declared, err := rpc.Do(ctx, client, declare.ListCall, api.None{})
	if err != nil {
		return fmt.Errorf("read the declarations for labels: %w", err)
	}
	c.Request.Declared = &declared
	c.Request.Deployed = compose.Deployed{}
	if err := c.Read(ctx); err != nil || c.Project.Name == "" {
		return err
	}
	name, d := c.Project.Name, &c.Request.Deployed
	members, err := client.UnitsOfSet(ctx, name)
	var set api.Set
	if err == nil {
		set, err = api.SetCall.At(name).Do(ctx, client, api.None{})
	}
	if err != nil && len(c.Project.Errors) > 0 {
		return nil // the name may be among the errors
	} else if err != nil {
		return fmt.Errorf("read the project %s: %w", name, err)
	}
	d.Units = map[string]bool{}
	d.HasDeployers, d.ForDeployer = set.HasDeployers, set.ForDeployer
	for _, u := range members.Units {
		if _, instance := u.Name.Template(); !instance && u.Target != api.TargetGone {
			d.Units[string(u.Name)] = true
		}
	}
	lost := maps.Clone(d.Units)
	for _, u := range c.Project.Units {
		name, _ := container.ServiceName(u.File)
		delete(lost, string(name))
	}
	if len(lost)+len(c.Project.Errors) > 0 {
		if err := c.Read(ctx); err != nil {
			return err
		}
	}
	if !c.Project.AsksDeployed && !d.HasDeployers {
		return nil
	}
	return c.readWithServices(ctx, client, members.Units)
}

// readWithServices converts the project with the texts and machines that its services have now.
func (c *Compose) readWithServices(ctx context.Context, client *api.Client, members []api.Unit) error {
	d := &c.Request.Deployed
	if c.Project.AsksDeployed {
		_, err := api.PlanVolumeImportCall.At(c.Project.Name+"_path").Do(ctx, client, api.VolumeImport{})
		d.MayNotSeed = api.ExitCode(err) == api.ExitRefused
	}
	d.Services = map[string]compose.DeployedService{}
	read := map[unit.Hash]bool{"": true}
	for _, u := range members {
		if u.Template || u.Target == api.TargetGone || read[u.Hash] {
			continue
		}
		text, err := client.File(ctx, u.Hash)
		if err != nil {
			return err
		}
		read[u.Hash] = true
		if name, s := deployedService(c.Project.Name, u, text); name != "" {
			d.Services[name] = cmp.Or(d.Services[name], s)
		}
	}
	return c.Read(ctx)
}

// deployedService returns no name for a unit that is not a service of the project.
func deployedService(project string, u api.Unit, text []byte) (name string, s compose.DeployedService) {
	loaded, err := container.Load(u.Name, text)
	if err != nil || u.Name.Type() != "service" {
		return "", s
	}
	f := loaded.File
	description, _ := f.Last("Unit", "Description")
	name, isService := strings.CutSuffix(description.Text, " of "+project)
	if !isService {
		return "", s
	}
	o, _ := f.Options(u.Name) // the cluster has accepted them
	hasVolumes := !o.Fresh && (len(f.Volumes(u.Name)) > 0 || slices.ContainsFunc(f.Required(u.Name), unit.MakesVolume))
	hasPaths := slices.ContainsFunc(o.HostPaths(), func(path string) bool { return path != "/etc/localtime" }) // which all machines have
	s.Text, s.Stays = string(text), hasVolumes || hasPaths || len(f.Devices(u.Name)) > 0
	s.Active = slices.ContainsFunc(u.States, func(state api.UnitState) bool { return state.Active == "active" })
	if len(u.States) == 1 {
		s.Machine = api.NameOfMachine(u.States[0].Machine, u.States[0].Hostname)
	}
	return name, s
}
