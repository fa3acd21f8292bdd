package node

import (
	"context"
	"path/filepath"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/hook/bundle"
	"github.com/clusterd/clusterd/agent/hook/checks"
	"github.com/clusterd/clusterd/agent/hook/containers"
	"github.com/clusterd/clusterd/agent/hook/depends"
	"github.com/clusterd/clusterd/agent/hook/image/pull"
	"github.com/clusterd/clusterd/agent/hook/migration"
	"github.com/clusterd/clusterd/agent/hook/network/address"
	"github.com/clusterd/clusterd/agent/hook/network/joined"
	"github.com/clusterd/clusterd/agent/hook/network/overlays"
	"github.com/clusterd/clusterd/agent/hook/network/published"
	"github.com/clusterd/clusterd/agent/hook/paths"
	"github.com/clusterd/clusterd/agent/hook/probe"
	"github.com/clusterd/clusterd/agent/hook/program"
	"github.com/clusterd/clusterd/agent/hook/recovery"
	"github.com/clusterd/clusterd/agent/hook/scoped"
	"github.com/clusterd/clusterd/agent/hook/secrets"
	"github.com/clusterd/clusterd/agent/hook/trial"
	"github.com/clusterd/clusterd/agent/hook/volumes"
	"github.com/clusterd/clusterd/agent/hook/volumes/locks"
	"github.com/clusterd/clusterd/agent/hook/volumes/replica"
	"github.com/clusterd/clusterd/agent/hook/volumes/statemount"
	"github.com/clusterd/clusterd/agent/imagecache/peers"
	"github.com/clusterd/clusterd/agent/ingress"
	"github.com/clusterd/clusterd/agent/ingress/relay"
	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/runtime/healthcheck/extra"
	"github.com/clusterd/clusterd/agent/runtime/healthcheck/orders"
	"github.com/clusterd/clusterd/agent/service"
	copies "github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/agent/volume/requirements"
	"github.com/clusterd/clusterd/agent/volume/statedir"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/volume/repository"
	"github.com/clusterd/clusterd/unit"
	unitbundle "github.com/clusterd/clusterd/unit/bundle"
)

// hooks give units what they need on this machine. Add new ones at the end; see package hook.
func (d *daemon) hooks(env hook.Env) hook.List {
	puller := pull.NewPuller(d.NsrunPath)
	routes := d.routedHook(env)
	return hook.List{
		secrets.New(env, d.controls.secretsOf, d.NsrunPath),
		bundle.New(env, unitbundle.Dir),
		paths.New(env),
		pull.New(env, puller),
		d.carryHook(env),      // before volumes reports its directories
		d.replicatedHook(env), // before volumes reports them
		volumes.New(env, d.volumes),
		scoped.New(env, network.NamesFile, "/etc/resolv.conf"),
		overlays.New(env, overlays.OnThisMachine(network.Definitions(d.containers.Path("networks")), d.newViews().follow, d.log)),
		&joined.Hook{UnitDir: d.driver.UnitDir(), Nsrun: d.NsrunPath, RunDir: network.RunDir, HostsFile: d.containers.HostsFile},
		address.New(d.driver.UnitDir(), d.NsrunPath, fence.EndedFile(agent.FenceDir(d.RunDir)), d.cutOffFile()).
			WithCommands(env, &d.assigned, d.reportFaults),
		routes,
		d.trust,
		probe.New(env, d.probes, probe.NewFinder(probe.HostView, nil, d.log)),
		locks.New(env, d.volumes),
		depends.New(env),
		migration.New(env, filepath.Join(d.DataDir, "listeners"), d.containers.List, ingress.AllListeners),
		pull.NewPrecheck(env, puller, d.trust.Verify),
		containers.New(env, containers.Config{
			NamesDir:    filepath.Join(d.DataDir, "host-names"),
			Layers:      d.containers.KeptLayers(),
			RemoveLayer: containers.RemoveWith(d.NsrunPath),
		}),
		trial.New(env, trial.Checks{
			Health: d.checkHealth, Listens: routes.Listens,
			Routes: d.controls.askForEvidence, HasIngress: func() bool { return !d.proxy.Disabled() },
		}),
		recovery.New(env, recovery.Config{OrdinaryBoot: d.peers.OrdinaryBoot, OldLeaseMax: time.Minute + d.MachineLease}),
		program.New(env, program.Config{Dir: unitbundle.ProgramsDir, Pull: puller, Tool: peers.NewTool(d.NsrunPath)}),
		published.New(env, clusterPorts(d.RunDir)),
		statemount.New(env, statemount.Config{
			Dirs: statedir.System(), Volumes: d.containers,
			UnitDir: d.driver.UnitDir(), DropIn: agent.DropInName,
		}),
		checks.New(env, orders.SystemDir, d.installHealthService),
	}
}

func (d *daemon) installHealthService() error {
	if !hostsServices() {
		return nil
	}
	return service.Health().Ensure(service.Options{Program: d.NsrunPath})
}

// extraCheckMax ends the wait for a health service that hangs. Checks have their own timeouts.
const extraCheckMax = 10 * time.Minute

func (d *daemon) checkHealth(ctx context.Context, u unit.Name) (extra.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, extraCheckMax)
	defer cancel()
	return extra.Ask(ctx, d.containers.Health().Socket(), string(u))
}

func (d *daemon) replicatedHook(env hook.Env) *replica.Hook {
	h := replica.New(env, d.id.PKI.Path, fence.EndedFile(agent.FenceDir(d.RunDir)), d.containers, d.volumes.NoteChange)
	h.Pool, h.Cluster = d.Pool, d.id.Credentials.Identity().Cluster
	h.SharedDisk = d.SharedDisk
	h.Relay = func(ctx context.Context) error {
		r := &relay.Relay{Prefix: repository.Prefix, Endpoints: d.controls.endpoints, TLS: d.id.Credentials.ClientTLS(pki.Control)}
		return r.Serve(ctx, copies.RelaySocket)
	}
	return h
}

// canHavePool says whether this machine may be given replicated volumes.
func (d *daemon) canHavePool() bool {
	if !requirements.HasPrograms() {
		return false
	}
	err := requirements.CheckKernel(probe.HostView+"/dev", d.containers.Volumes().PoolDir(), d.Pool)
	if err != nil {
		d.log.Warn("this machine takes no replicated volumes", "error", err)
	}
	return err == nil
}

// halt is [agent.Config.Halt].
func halt(ctx context.Context, units []unit.Name) error {
	if err := fence.Halt(ctx, units); err != nil {
		return err
	}
	return address.Release(ctx, units)
}
