package server

import (
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

func TestOverlayIsShownAsOne(t *testing.T) {
	r := newRig(t)
	text := []byte("[Network]\nDriver=overlay\n")
	change := api.Change{Name: "shop-network.service", File: unit.HashOf(text), Target: api.TargetLaunched}
	_, err := r.client.Apply(r.ctx, api.Apply{Files: map[unit.Hash][]byte{change.File: text},
		Changes: []api.Change{change}})
	must(t, err)
	if u, _ := r.client.Unit(r.ctx, change.Name); !u.Overlay {
		t.Errorf("the unit is not shown as an overlay network: %+v", u)
	}
}
