package imagevolumes

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

func TestMisfit(t *testing.T) {
	for _, row := range []struct {
		name, image, machines, required string
		warns, isTotal                  bool
	}{
		{"built on a Mac", "arm64", "amd64", "", true, true},
		{"made for both", "amd64 arm64", "amd64", "", false, false},
		{"32 bits", "386", "amd64", "", false, false},
		{"the image names no architecture", "", "amd64", "", false, false},
		{"a mixed cluster", "arm64", "amd64 arm64", "", true, false},
		{"kept to the right machines", "arm64", "amd64 arm64", "arm64", false, false},
		{"kept to the wrong ones", "arm64", "amd64 arm64", "amd64", true, true},
		{"placement reports a lack of machines", "arm64", "amd64", "arm64", false, false},
	} {
		var required []unit.Requirement
		if row.required != "" {
			required = []unit.Requirement{{Key: "arch", Op: unit.In, Values: []string{row.required}}}
		}
		image := api.ImageVolumes{Architectures: strings.Fields(row.image)}
		image.MachineArchitectures = strings.Fields(row.machines)
		if m, warns := misfit(image, required); warns != row.warns || m.IsTotal != row.isTotal {
			t.Errorf("%s: got %t, %+v", row.name, warns, m)
		}
	}
}
