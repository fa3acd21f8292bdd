package engine

import (
	"slices"
	"testing"
)

func TestSubPathsNeedTheirVolume(t *testing.T) {
	for mount, usesVolume := range map[string]bool{
		"source=data,target=/x":                              true,
		"type=volume,source=data,target=/x,volume-subpath=a": true,
		"source=data,target=/x,subpath=a":                    true,
		"type=image,source=data,target=/x,subpath=a":         false,
	} {
		u, err := Prospective("db.service", []byte("[Container]\nImage=db\nMount="+mount+"\n"), 0)
		if err != nil || slices.Contains(u.Volumes, "data") != usesVolume {
			t.Errorf("%s: uses %q: %v", mount, u.Volumes, err)
		}
	}
}
