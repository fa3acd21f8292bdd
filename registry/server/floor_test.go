package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/version"
)

func (r *rig) writtenAt(key string) (at registry.Revision) {
	found, err := r.store.Range(r.t.Context(), registry.Single(key))
	must(r.t, err)
	for _, rec := range found.Records {
		at = rec.Modified
	}
	return at
}

const (
	textBefore = "[Service]\nExecStart=/bin/true\n"
	textAfter  = "[Service]\nExecStart=/bin/false\n"
)

// upgradedRig has units from before an upgrade, and so no floor. web.service has had both texts.
func upgradedRig(t *testing.T) *rig {
	r := newRig(t)
	r.mustApplyAll(intoSet("", "web.service", textAfter),
		intoSet("", "web.service", textBefore, "job@.service", textBefore))
	r.write(registry.Op{Delete: registry.Single(registry.MinVersionKey)})
	return r
}

func (r *rig) addPreviousMachine() {
	r.put(registry.MachineKey(machineB), version.Previous.MarkMachine(&registry.Machine{Hostname: "m2"}))
	r.put(registry.AliveKey(machineB), &registry.Alive{})
}

func TestFloorRisesWithTheFirstNewDefinition(t *testing.T) {
	for key, ask := range map[string]func(*rig) []string{
		registry.UnitKey("new.service"): func(r *rig) []string {
			return r.mustSubmit(textBefore, api.TargetLaunched, "new.service").Notes
		},
		registry.SetKey("shop"): func(r *rig) []string {
			request := releaseOf("new.service", textBefore)
			out, err := api.ReleaseCall.At("shop").Do(t.Context(), r.as(pki.Operator, "ada"), request)
			must(t, err)
			return out.Notes
		},
	} {
		r := upgradedRig(t)
		_, err := r.as(pki.Operator, "ada").DryRunApply(t.Context(), intoSet("", "new.service", textBefore))
		must(t, err)
		r.change(api.Change{Name: "web.service", Target: api.TargetLaunched})
		if r.writtenAt(registry.MinVersionKey) != 0 {
			t.Fatal("a dry run or a start has raised the floor")
		}
		notes := ask(r)
		if at := r.writtenAt(registry.MinVersionKey); at != r.writtenAt(key) ||
			!strings.Contains(fmt.Sprint(notes), "minimum version") {
			t.Errorf("%s has revision %d, and the floor %d; the notes are %q", key, r.writtenAt(key), at, notes)
		}
	}
}

func TestHalfUpgradedClusterRefusesOnlyNewDefinitions(t *testing.T) {
	r := upgradedRig(t)
	r.addPreviousMachine()
	ada := r.as(pki.Operator, "ada")
	for what, request := range map[string]api.Apply{
		"a new unit":     intoSet("", "new.service", textBefore),
		"a changed text": intoSet("", "web.service", textBefore+"Nice=1\n"),
	} {
		_, err := ada.Apply(t.Context(), request)
		isRefused := api.IDOf(err) == api.MixedReleases && api.ExitCode(err) == api.ExitNoAnswer
		if !isRefused || !strings.Contains(err.Error(), "m2 ("+version.Previous.String()+")") {
			t.Errorf("%s: %v", what, err)
		}
	}
	r.mustApplyAll(intoSet("", "web.service", textBefore))
	r.change(api.Change{Name: "web.service", Target: api.TargetLaunched})
	r.change(api.Change{Name: "web.service", Restart: true})
	r.change(api.Change{Name: "web.service", Version: 1})
	r.change(api.Change{Name: "job@1.service", Target: api.TargetLaunched})
	r.change(api.Change{Name: "web.service", Target: api.TargetGone})
	if r.writtenAt(registry.MinVersionKey) != 0 {
		t.Error("the floor has risen")
	}
}

func TestOnlyAnOperatorLetsTheFloorRiseAboveAMachine(t *testing.T) {
	r := upgradedRig(t)
	r.addPreviousMachine()
	r.write(registry.Op{Delete: registry.Single(registry.AliveKey(machineB))})
	_, err := r.submit(textBefore, api.TargetLaunched, "new.service")
	if !strings.Contains(fmt.Sprint(err), "confirm-dead") {
		t.Fatalf("beside a silent machine: %v", err)
	}
	must(t, r.as(pki.Operator, "ada").ConfirmDead(t.Context(), machineB))
	r.mustSubmit(textBefore, api.TargetLaunched, "new.service")

	r.write(registry.Op{Delete: registry.Single(registry.AwayKey(machineB))})
	r.addPreviousMachine()
	r.mustSubmit(textBefore, api.TargetLaunched, "after-its-return.service")
}

func TestProgramBelowTheFloorWritesNothing(t *testing.T) {
	r := newRig(t)
	r.put(registry.MinVersionKey, &registry.MinVersion{Release: uint32(version.Current) + 1})
	_, err := r.submit(textBefore, api.TargetLaunched, "web.service")
	if !strings.Contains(fmt.Sprint(err), "below the cluster's minimum version") {
		t.Errorf("got %v", err)
	}
}
