package engine

import (
	"slices"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestSubPathsNeedTheirVolumeAndANewMachine(t *testing.T) {
	old, current := &registry.Machine{}, &registry.Machine{Facts: map[string]string{registry.FactSubPaths: "yes"}}
	for mount, want := range map[string]struct{ fitsOld, usesVolume bool }{
		"source=data,target=/x":                              {true, true},
		"type=volume,source=data,target=/x,volume-subpath=a": {false, true},
		"source=data,target=/x,subpath=a":                    {false, true},
		"type=image,source=data,target=/x,subpath=a":         {true, false},
	} {
		u, err := Prospective("db.service", []byte("[Container]\nImage=db\nMount="+mount+"\n"), 0)
		fits := func(m *registry.Machine) bool {
			return u.OfHost().On(m)
		}
		if err != nil || !fits(current) || fits(old) != want.fitsOld || slices.Contains(u.Volumes, "data") != want.usesVolume {
			t.Errorf("%s: requires %v, uses %q, want %+v: %v", mount, u.Features, u.Volumes, want, err)
		}
	}
}
