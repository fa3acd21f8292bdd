package state

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
)

func withProgram(arch, options string) []byte {
	image := bundle.ProgramRegistry + "/shop@sha256:" + strings.Repeat("a", 64)
	text := "[Service]\nExecStart=./shop\n[X-Cluster]\n" + options + "\n"
	return bundle.Append([]byte(text), []bundle.File{{Path: "shop", Image: image, Arch: arch}})
}

func TestABinaryAsksForItsArchitecture(t *testing.T) {
	for _, test := range []struct{ name, arch, options, want string }{
		{"a script", bundle.AnyArch, "", "amd64 arm64"},
		{"a binary", "arm64", "", "arm64"},
		{"the unit allows more", "arm64", "MachineMetadata=arch in amd64,arm64", "arm64"},
		{"the unit asks for another", "arm64", "MachineMetadata=arch=amd64", ""},
	} {
		d, err := Parse("shop.service", withProgram(test.arch, test.options)).Demands("shop.service")
		if err != nil {
			t.Fatal(err)
		}
		var fitting []string
		for _, arch := range []string{"amd64", "arm64"} {
			fits := true
			for _, r := range d.Options.Requirements {
				fits = fits && r.Matches(map[string]string{"arch": arch})
			}
			if fits {
				fitting = append(fitting, arch)
			}
		}
		if got := strings.Join(fitting, " "); got != test.want {
			t.Errorf("%s: fits %q, want %q", test.name, got, test.want)
		}
	}
	if !container.MayMove("shop.service", withProgram("amd64", ""), withProgram("arm64", "")) {
		t.Error("a binary for other processors leaves the unit where it is")
	}
}
