package engine

import (
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/controller/applimit"
	"github.com/clusterd/clusterd/engine/controller/assign"
	"github.com/clusterd/clusterd/engine/controller/depends"
	"github.com/clusterd/clusterd/engine/controller/hostnames"
	"github.com/clusterd/clusterd/engine/controller/image"
	"github.com/clusterd/clusterd/engine/controller/ingress"
	"github.com/clusterd/clusterd/engine/controller/job"
	"github.com/clusterd/clusterd/engine/controller/network"
	"github.com/clusterd/clusterd/engine/controller/network/address"
	"github.com/clusterd/clusterd/engine/controller/oneoff"
	"github.com/clusterd/clusterd/engine/controller/onfailure"
	"github.com/clusterd/clusterd/engine/controller/outdated"
	"github.com/clusterd/clusterd/engine/controller/probe"
	"github.com/clusterd/clusterd/engine/controller/quorum"
	"github.com/clusterd/clusterd/engine/controller/reboot"
	"github.com/clusterd/clusterd/engine/controller/release"
	"github.com/clusterd/clusterd/engine/controller/restore"
	"github.com/clusterd/clusterd/engine/controller/rollout"
	"github.com/clusterd/clusterd/engine/controller/stoporder"
	"github.com/clusterd/clusterd/engine/controller/volume"
	"github.com/clusterd/clusterd/engine/controller/watch"
)

// phases are the controllers, by when they act in a leader's pass.
type phases struct {
	// beforePlacement decide when the dirty units have been synced. The units that they mark are
	// placed in the same pass. Their changes are committed ahead of all assignments.
	beforePlacement []controller.Decider
	// duringPlacement only inform placement, or answer the assigner.
	duringPlacement []controller.Controller
	// afterPlacement see where units are going. Each one's changes are committed before the next one's.
	afterPlacement []controller.Decider
	// afterSweep also see which units are queued for the next pass.
	afterSweep []controller.Decider
}

// newControllers is the list of controllers, and the only place that connects one to another.
func (x *index) newControllers(overlayRange netip.Prefix) phases {
	s := x.State
	standIns, overlays, addresses := rollout.NewStandIns(s), network.NewOverlays(s), address.New(s)
	handlers, volumes, restored := onfailure.New(s), volume.New(s), restore.New(s)
	rollouts, guests := rollout.New(s, standIns), ingress.New(s, overlays)
	dependencies := depends.New(s, volumes)
	outdatedMachines := outdated.New(s, rollouts)
	stops := stoporder.New(s, handlers, standIns)
	hostNames := hostnames.New(s)
	jobs := job.New(s)
	releases := release.New(s, volumes, rollouts)

	x.versions, x.overlays = rollouts, overlays
	x.assigner = &assign.Assigner{State: s, Subjects: assign.Subjects{
		Rollouts: rollouts, StandIns: standIns, Handlers: handlers, Overlays: overlays, Ingress: guests, Stops: stops,
		Addresses: addresses, Volumes: volumes, Restore: restored, Refusals: x.refusals, Depends: dependencies,
		Outdated:  outdatedMachines,
		HostNames: hostNames, Watches: watch.New(s, releases),
		Jobs: jobs, Images: image.New(s),
	}}

	return phases{
		beforePlacement: []controller.Decider{
			// First, since a copy whose turn has come is placed by its new file.
			rollouts,
			// That file may need a path or a device that machines must be asked for.
			probe.New(s),
			// A one-off unit that has lost its machine is destroyed instead of placed.
			oneoff.New(s),
			// Slices follow the stored assignments, so no unit may have been placed yet.
			network.New(s, overlayRange, restored, guests),
		},
		// Their hooks don't depend on each other. Package assign has the order of its questions.
		duringPlacement: []controller.Controller{
			handlers, applimit.New(s, handlers), standIns, overlays, guests, addresses, restored, dependencies,
			outdatedMachines, stops, quorum.New(s, rollouts), hostNames, address.NewRanking(s), jobs,
		},
		afterPlacement: []controller.Decider{
			// A standby must fit beside the units that were just placed.
			volumes,
			// A unit that was just placed must not fail its release by an outdated pending record.
			releases,
		},
		afterSweep: []controller.Decider{
			// A machine must not go down while one of its units is still to be decided.
			reboot.New(s, handlers, volumes),
		},
	}
}

// attach makes these the index's controllers.
func (x *index) attach(p phases) {
	x.phases, x.hooks = p, controller.Hooks{}
	for _, c := range p.all() {
		c.Attach(&x.hooks)
	}
}

func (p phases) all() (all []controller.Controller) {
	for _, c := range p.beforePlacement {
		all = append(all, c)
	}
	all = append(all, p.duringPlacement...)
	for _, c := range slices.Concat(p.afterPlacement, p.afterSweep) {
		all = append(all, c)
	}
	return all
}
