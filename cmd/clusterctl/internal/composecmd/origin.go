package composecmd

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/setorigin"
	"github.com/clusterd/clusterd/registry/api"
)

// checkRepository stops a down by accident of a project that came from another repository or path than the files.
func (c *command) checkRepository(ctx context.Context, d *deployed) error {
	if len(d.Files) == 0 || d.request.Name != "" {
		return nil
	}
	set, _ := api.SetCall.At(d.name).Do(ctx, d.client, api.None{}) // checkOrigin has reported the error
	recorded := setorigin.Recorded(set)
	here := setorigin.Find(ctx, filepath.Dir(d.Files[0]))
	if !here.Differs(ctx, recorded) {
		return nil
	}
	const format = "the project %s came from %s, but these files come from %s"
	hazard := cli.Hazard{
		What:     fmt.Sprintf(format, d.name, setorigin.Describe(recorded), setorigin.Describe(here.Origin)),
		Fix:      "if you mean that project, name it: clusterctl compose -p " + d.name,
		Question: "The project may be another application. Take it down?",
	}
	c.p.Warn(hazard.What)
	if err := c.p.CheckHazard(ctx, d.client, hazard); err != nil {
		return fmt.Errorf("%s%w", d.prefix, err)
	}
	return nil
}
