package upgradecmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/unit"
)

const (
	oldVersion = "0.5.0"
	newVersion = "0.6.0"
)

var packages = sshhost.Packages{{Version: newVersion, Arch: "amd64", Format: "deb"}}

// oldMachine is well, and has the old version.
func oldMachine(name string) machine {
	return machine{
		Machine:  api.Machine{ID: registry.MachineID("id-" + name), Hostname: name, State: api.StateAlive, Software: oldVersion},
		target:   "root@" + name,
		facts:    sshhost.Facts{Arch: "amd64", Format: "deb", Installed: oldVersion, FreeBytes: freeBytesMin},
		services: services{version: oldVersion, program: "/usr/bin/clusterd", state: "active", run: "first"},
	}
}

// model is a cluster whose machines take time to come back, for synctest's clock.
type model struct {
	hosts     []*modelHost
	units     []api.Unit
	sets      []api.Set
	problems  []attention.Problem
	until     time.Time // when the problems end; zero: never
	backupErr error
	options   options

	done     []string // backups and installations
	overlaps int      // installations that began while another machine was restarting
	out      strings.Builder
}

type modelHost struct {
	m       machine
	cluster *model
	// After an installation, the machine is away for restart, and its etcd is behind for catchUp more.
	restart, catchUp time.Duration
	installed        time.Time
	afterInstall     func()
	crashes          bool
	notes            []string

	uploadErr, installErr, sshErr error
}

// newModel has the machines m1, m2 and so on. The first ones are control machines, and m1 leads.
func newModel(machines, control int) *model {
	c := &model{options: options{yes: true, timeout: time.Minute, backupDir: "/backups"}}
	for i := range machines {
		m := oldMachine(fmt.Sprint("m", i+1))
		m.Member, m.Leader = i < control, i == 0
		c.hosts = append(c.hosts, &modelHost{m: m, cluster: c, restart: 5 * time.Second, catchUp: 10 * time.Second, afterInstall: func() {}})
	}
	return c
}

func (c *model) m(number int) *modelHost { return c.hosts[number-1] }

func (c *model) upgradeAll(ctx context.Context) error {
	var machines []machine
	for _, h := range c.hosts {
		m := h.m
		m.host = h
		machines = append(machines, m)
	}
	p, err := newPlan(machines, packages)
	if err != nil {
		return err
	}
	u := upgrade{Program: cli.NewWithClient(nil, nil, &c.out), options: c.options, health: c.health, backUp: c.backUp}
	return u.run(ctx, p)
}

func (c *model) backUp(context.Context) error {
	c.done = append(c.done, "backup")
	return c.backupErr
}

// health is asked of m1.
func (c *model) health(ctx context.Context) (h health, _ error) {
	if c.m(1).isAway() {
		return h, registry.ErrNoAnswer
	}
	for _, host := range c.hosts {
		m := host.m.Machine
		if host.isAway() {
			m.State = api.StateAway
		}
		h.machines = append(h.machines, m)
	}
	h.sets, h.problems = c.sets, append(attention.List(h.machines, c.units, time.Now()), attention.Undecided(c.units)...)
	if c.until.IsZero() || time.Now().Before(c.until) {
		h.problems = append(h.problems, c.problems...)
	}
	return h, ctx.Err()
}

func (c *model) hasUnit(name unit.Name, state api.UnitState) {
	state.Hostname = "m2"
	c.units = append(c.units, api.Unit{Name: name + ".service", States: []api.UnitState{state}})
}

func (h *modelHost) isAway() bool { return time.Since(h.installed) < h.restart }

func (h *modelHost) isBehind() bool {
	return h.m.Member && time.Since(h.installed) < h.restart+h.catchUp
}

func (h *modelHost) services(context.Context) (services, error) {
	if h.crashes {
		h.m.services.run = fmt.Sprint(time.Now().Unix() / 2)
	}
	return h.m.services, h.sshErr
}

func (h *modelHost) readRegistry(context.Context) error {
	if h.isBehind() || !h.m.Member {
		return &sshhost.ScriptError{Code: api.ExitNoAnswer}
	}
	return nil
}

func (h *modelHost) upload(context.Context, sshhost.Package) error { return h.uploadErr }

func (h *modelHost) install(_ context.Context, p sshhost.Package) ([]string, error) {
	c := h.cluster
	c.done = append(c.done, h.m.Hostname)
	if h.installErr != nil {
		return nil, h.installErr
	}
	for _, other := range c.hosts {
		if other.isAway() || other.isBehind() {
			c.overlaps++
		}
	}
	h.installed, h.m.services.run = time.Now(), "second"
	h.m.facts.Installed, h.m.services.version, h.m.Software = p.Version, p.Version, p.Version
	h.afterInstall()
	return h.notes, nil
}
