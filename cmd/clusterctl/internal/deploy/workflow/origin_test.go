package workflow

import (
	"testing"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
)

func TestAProjectHasOneFile(t *testing.T) {
	changes, swaps := deploy.Plan{{Action: deploy.Replace}}, deploy.Plan{{Action: deploy.Create}, {Action: deploy.Remove}}
	wiki := api.Release{ComposeFile: "wiki.yml"}
	for _, c := range []struct {
		name, file string
		releases   []api.Release
		plan       deploy.Plan
		refused    bool
	}{
		{"the same file in another checkout", "ci/wiki.yml", []api.Release{wiki}, swaps, false},
		{"another file with the same services", "blog.yml", []api.Release{wiki}, changes, true},
		{"the directory's own file", "compose.yml", []api.Release{wiki}, swaps, true},
		{"a copy that changes nothing", "copy.yml", []api.Release{wiki}, deploy.Plan{{}}, false},
		{"another usual name", "docker-compose.yml", []api.Release{{ComposeFile: "compose.yaml"}}, swaps, false},
		{"a file that was rolled back", "blog.yml", []api.Release{{ComposeFile: "blog.yml", State: api.ReleaseRolledBack}, wiki}, swaps, true},
		{"no record, and other services", "blog.yml", []api.Release{{}}, swaps, true},
		{"no record, and an update", "wiki.yml", nil, changes, false},
		{"no record, and the usual name", "compose.yaml", nil, swaps, false},
	} {
		if err := checkSameFile("stacks", compose.Identity(c.file), c.releases, c.plan); (err != nil) != c.refused {
			t.Errorf("%s: got %v", c.name, err)
		}
	}
}
