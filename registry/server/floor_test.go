package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/feature"
	"github.com/clusterd/clusterd/registry/pki"
)

var _ = feature.Define(feature.Row{
	Name: "Raises=", Since: feature.Current, Of: feature.Control,
	AskedBy: func(u feature.Unit) bool { return len(u.File.Values("Unit", "X-Raises")) > 0 },
})

func (r *rig) writtenAt(key string) (at registry.Revision) {
	found, err := r.store.Range(r.t.Context(), registry.Single(key))
	must(r.t, err)
	for _, rec := range found.Records {
		at = rec.Modified
	}
	return at
}

func TestFloorRisesWithTheFirstRecordThatNeedsIt(t *testing.T) {
	const plain = "[Service]\nExecStart=/bin/true\n"
	const text = "[Unit]\nX-Raises=yes\n" + plain
	for key, ask := range map[string]func(*rig) []string{
		registry.UnitKey("web.service"): func(r *rig) []string {
			return r.mustSubmit(text, api.TargetLaunched, "web.service").Notes
		},
		registry.SetKey("shop"): func(r *rig) []string {
			out, err := api.ReleaseCall.At("shop").Do(t.Context(), r.as(pki.Operator, "ada"), releaseOf("web.service", text))
			must(t, err)
			return out.Notes
		},
	} {
		r := newRig(t)
		r.put(registry.MachineKey(machineA), feature.Current.MarkMachine(&registry.Machine{Hostname: "alpha"}))
		r.mustSubmit(plain, api.TargetLaunched, "plain.service")
		dry := releaseOf("web.service", text)
		changes := []api.Change{{Name: "web.service", File: dry.Units[0].File}}
		_, err := r.as(pki.Operator, "ada").DryRunApply(t.Context(), api.Apply{Changes: changes, Files: dry.Files})
		must(t, err)
		if r.writtenAt(registry.FloorKey) != 0 {
			t.Fatal("an ordinary unit or a dry run has raised the floor")
		}
		notes := ask(r)
		if at := r.writtenAt(registry.FloorKey); at != r.writtenAt(key) || !strings.Contains(fmt.Sprint(notes), "floor") {
			t.Errorf("%s has revision %d, and the floor %d; the notes are %q", key, r.writtenAt(key), at, notes)
		}
	}
}

func TestProgramBelowTheFloorWritesNothing(t *testing.T) {
	r := newRig(t)
	r.put(registry.FloorKey, &registry.Floor{Release: uint32(feature.Current) + 1})
	_, err := r.submit("[Service]\nExecStart=/bin/true\n", api.TargetLaunched, "web.service")
	if !strings.Contains(fmt.Sprint(err), "below the cluster's floor") {
		t.Errorf("got %v", err)
	}
}
