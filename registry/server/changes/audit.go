package changes

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/server/handler"
)

// unitsAudited is how many units of one call get an entry each. The others share entries,
// because journald drops messages that come in large numbers.
const (
	unitsAudited = 100
	unitsShared  = 500
)

// AuditUnits writes an entry for each unit that was changed, with what was asked for, and with
// the names and values in more.
func AuditUnits(r *handler.Request, changes []api.Change, more ...any) {
	own := changes[:min(len(changes), unitsAudited)]
	for _, c := range own {
		about := []any{"unit", c.Name}
		if c.Target != "" {
			about = append(about, "target", c.Target)
		}
		if c.Restart {
			about = append(about, "restart", true)
		}
		if c.File != "" {
			about = append(about, "file", c.File)
		}
		if c.Version != 0 {
			about = append(about, "version", c.Version)
		}
		r.Audit.Add(append(about, more...)...)
	}
	for some := range slices.Chunk(changes[len(own):], unitsShared) {
		names := make([]string, len(some))
		for i, c := range some {
			names[i] = string(c.Name)
		}
		r.Audit.Add(append([]any{"units", strings.Join(names, " ")}, more...)...)
	}
}
