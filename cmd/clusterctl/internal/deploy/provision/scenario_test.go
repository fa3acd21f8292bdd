package provision

import (
	"bytes"
	"testing"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// Without its files a unit is invalid, and no machine would take the volume.
func TestUnitsThatShareASeedKeepTheirBundledFiles(t *testing.T) {
	text := bundle.Append([]byte("[Container]\nImage=app\nVolume=data:/data\nVolume=./a.conf:/a.conf:ro\n"),
		[]bundle.File{{Path: "a.conf", Mode: 0o644, Hash: unit.HashOf([]byte("a"))}})
	steps := deploy.Plan{{File: deploy.NewFile("a.service", "", text)}, {File: deploy.NewFile("b.service", "", text)}}
	scenario, _ := scenarioOf([]placedSeed{{Seed: compose.Seed{Volume: "data"}}}, steps)
	own, files := bundle.Cut(scenario.Files[scenario.Add[1].File])
	if len(files) != 1 || !bytes.Contains(own, []byte("Requires=a.service")) {
		t.Errorf("got the files %v, and the text:\n%s", files, own)
	}
}
