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
	Name: "Raises=", Since: feature.Current, Of: feature.Control | feature.Ingress,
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

func (r *rig) addOlderProxy(n feature.Number) {
	r.put(registry.IngressKey, &registry.Ingress{MachineIds: []string{string(machineB)}})
	r.put(registry.MachineKey(machineB), n.MarkMachine(&registry.Machine{Hostname: "m2"}))
	r.put(registry.AliveKey(machineB), &registry.Alive{})
}

func TestNewFeatureIsRefusedBesideAnOlderProxy(t *testing.T) {
	r := newRig(t)
	r.put(registry.MachineKey(machineA), feature.Current.MarkMachine(&registry.Machine{Hostname: "alpha"}))
	r.addOlderProxy(4)
	_, err := r.submit("[Unit]\nX-Raises=yes\n[Service]\nExecStart=/bin/true\n", api.TargetLaunched, "web.service")
	if !strings.Contains(fmt.Sprint(err), "m2 (0.4) is too old for Raises=") || r.writtenAt(registry.FloorKey) != 0 {
		t.Errorf("got %v", err)
	}
}

func TestFloorRisesWithAChangeOfATextThatAnOlderReleaseHasStored(t *testing.T) {
	const text = "[Unit]\nX-Raises=yes\n[Service]\nExecStart=/bin/true\n"
	r := newRig(t)
	r.put(registry.MachineKey(machineA), feature.Current.MarkMachine(&registry.Machine{Hostname: "alpha"}))
	r.mustApplyAll(intoSet("shop", "web.service", text))
	r.write(registry.Op{Delete: registry.Single(registry.FloorKey)})
	r.change(api.Change{Name: "web.service", Target: api.TargetLaunched})
	if r.writtenAt(registry.FloorKey) != 0 {
		t.Fatal("a start has raised the floor")
	}
	r.mustApplyAll(intoSet("shop", "web.service", text+"Nice=1\n"))
	if r.writtenAt(registry.FloorKey) == 0 {
		t.Error("a new text has not raised the floor")
	}
}

func TestQuorumRaisesTheFloor(t *testing.T) {
	const text = "[Service]\nExecStart=/bin/true\n[X-Cluster]\nQuorum=kv\n"
	r := newRig(t)
	for _, release := range []feature.Number{4, 5} {
		m := &registry.Machine{Hostname: "alpha", Gate: "192.0.2.1:1"}
		r.put(registry.MachineKey(machineA), release.MarkMachine(m))
		r.put(registry.AliveKey(machineA), &registry.Alive{})
		_, err := r.submit(text, api.TargetLaunched, "kv.service")
		isRefused := strings.Contains(fmt.Sprint(err), "alpha (0.4) is too old for Quorum=")
		hasFloor := r.writtenAt(registry.FloorKey) != 0
		if isRefused != (release == 4) || hasFloor == isRefused {
			t.Errorf("with %v: %v; there is a floor: %t", release, err, hasFloor)
		}
	}
}
