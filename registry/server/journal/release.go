package journal

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/unit"
)

// failureLines is how many entries are read to find the run that failed among later ones.
const failureLines = 200

// failureJournal sends the last entries of the unit at which a release failed. A unit that the
// release had added is destroyed by then, so only the release's record shows that a deployer may
// read them.
func (h handlers) failureJournal(r *handler.Request, _ api.None) error {
	set, number := r.PathValue("set"), r.PathValue("release")
	p, err := h.Recent(r.Context())
	if err != nil {
		return err
	}
	releases := registry.Lookup[registry.Set](h.Cache.View(), registry.SetKey(set)).GetReleases()
	i := slices.IndexFunc(releases, func(release *registry.Release) bool { return fmt.Sprint(release.Number) == number })
	if !r.Caller.Sees(set) || i < 0 || releases[i].Failure.GetLoadedSinceUnixMs() == 0 || releases[i].EndedUnixMs == 0 {
		return api.NotFound("application %s: no release %s has ended with a unit that failed on a machine; see clusterctl history --set %[1]s", set, number)
	}
	f := releases[i].Failure
	m, since, until := registry.MachineID(f.Machine), time.UnixMilli(f.LoadedSinceUnixMs), time.UnixMilli(releases[i].EndedUnixMs)
	name := unit.Name(f.Unit)
	if f.StandIn { // the old copy's entries would crowd its own out
		name = name.StandIn()
	}
	return r.Stream(func(ctx context.Context, out io.Writer) (int, error) {
		err := copyEntries(ctx, h.wholeJournalOf(p, m), api.JournalRequest{Units: []string{string(name)}, Lines: failureLines}, func(e api.JournalEntry) {
			own := slices.Contains(fieldsOf(e).units(), f.Unit) && !e.Time.Before(since) && !e.Time.After(until)
			if e.Time.UnixMilli() >= releases[i].SubmittedUnixMs && (own || !r.Caller.IsDeployer()) {
				fmt.Fprintf(out, "%s\n", e.JSON)
			}
		})
		return 0, control.MachineError(p, m, err)
	})
}
