package composecmd

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/setorigin"
	"github.com/clusterd/clusterd/registry/api"
)

// warnOfOtherOrigin warns if the deployed project came from another repository or path than the files.
func (c *command) warnOfOtherOrigin(ctx context.Context, d *deployed) {
	if len(d.Files) == 0 || d.request.Name != "" {
		return
	}
	set, _ := api.SetCall.At(d.name).Do(ctx, d.client, api.None{}) // checkOrigin reports the error
	recorded := setorigin.Recorded(set)
	if here := setorigin.Find(ctx, filepath.Dir(d.Files[0])); here.Differs(ctx, recorded) {
		const format = "the project %s came from %s, but these files come from %s"
		c.p.Warn(fmt.Sprintf(format, d.name, setorigin.Describe(recorded), setorigin.Describe(here.Origin)))
	}
}
