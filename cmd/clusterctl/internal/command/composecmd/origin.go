package composecmd

import (
	"context"
	"path/filepath"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/apporigin"
	"github.com/clusterd/clusterd/registry/api"
)

// checkRepository stops a down by accident of a project that came from another repository or directory than the files.
func (d *deployed) checkRepository(ctx context.Context) error {
	if len(d.Files) == 0 || d.request.Name != "" {
		return nil
	}
	set, _ := api.SetCall.At(d.name).Do(ctx, d.client, api.None{}) // checkOrigin has reported the error
	recorded := apporigin.Recorded(set)
	here := apporigin.Find(ctx, filepath.Dir(d.Files[0]))
	if !here.Differs(ctx, d.name, recorded) {
		return nil
	}
	const format = "%sthe project %s came from %s, but these files come from %s; nothing was changed; " +
		"if you mean that project, name it: clusterctl compose -p %[2]s"
	return api.Refused(format, d.prefix, d.name, apporigin.Describe(recorded), apporigin.Describe(here.Origin))
}
