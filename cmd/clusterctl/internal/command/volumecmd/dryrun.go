package volumecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/unitcalls"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
)

// plan is the dry run of an import or a restore. The cluster drafts the operation, and stores nothing.
func (w *watcher) plan(ctx context.Context, request volumecalls.OperationRequest) error {
	draft, err := rpc.Do(ctx, w.client, unitcalls.DryRunOperationCall, request)
	if err != nil {
		return fmt.Errorf("%s: %w", w.verb, err)
	}
	if request.Backup != nil && len(request.Backups) == 0 {
		if err := w.findBackups(ctx, draft.Parts); err != nil {
			return err
		}
	}
	w.now = draft
	w.note(false)
	for _, name := range draft.Stops {
		fmt.Fprintf(w.p.Stdout, "Would stop %s\n", name)
	}
	for _, part := range draft.Parts {
		if request.Import != nil {
			reportPart(w.p, "import", part, "")
			fmt.Fprintf(w.p.Stdout, "Would import volume %s on %s\n", part.Volumes[0], part.Machine)
		} else {
			printRestorePlan(w.p, part)
		}
	}
	reportStops(w.p, draft.Stops)
	for _, name := range draft.Stops {
		fmt.Fprintf(w.p.Stdout, "Would start %s again\n", name)
	}
	return nil
}

// findBackups completes the backups that a draft leaves to the volume's primary: the latest, or one
// of which the beginning of its ID is given.
func (w *watcher) findBackups(ctx context.Context, parts []volumecalls.Part) error {
	for _, part := range parts {
		for i := range part.Backups {
			if err := w.findBackup(ctx, &part.Backups[i]); err != nil {
				return fmt.Errorf("%s: %w", w.verb, err)
			}
		}
	}
	return nil
}

func (w *watcher) findBackup(ctx context.Context, wanted *volumecalls.Backup) error {
	list, err := rpc.Do(ctx, w.client, rpc.With(backupcalls.ListCall, "volume", wanted.Of), api.None{})
	if err != nil {
		return err
	}
	isOther := func(b backupcalls.Backup) bool { return !strings.HasPrefix(b.ID, wanted.ID) }
	matches := slices.DeleteFunc(list.Backups, isOther)
	switch {
	case len(matches) == 0 && len(list.Missing) > 0:
		return fmt.Errorf("the list of backups is incomplete: %s", strings.Join(list.Missing, "; "))
	case wanted.ID != "" && len(matches) != 1:
		return fmt.Errorf("%d backups of volume %s have the ID %s; see clusterctl volume backups %[2]s", len(matches), wanted.Of, wanted.ID)
	case len(matches) == 0:
		return fmt.Errorf("the repository has no backup of volume %s; check its secret", wanted.Of)
	}
	latest := matches[len(matches)-1]
	wanted.ID = latest.ID
	wanted.Time = latest.Instant
	wanted.Bytes = latest.Bytes
	w.p.WarnEach(backupcalls.OmissionNotes(latest.Volume, latest.ID, latest.Tags))
	return nil
}

func printRestorePlan(p *cli.Program, part volumecalls.Part) {
	reportPart(p, "restore", part, "")
	if len(part.Backups) == 0 {
		fmt.Fprintf(p.Stdout, "Would restore volume %s from %s\n", strings.Join(part.Volumes, ", "), part.Source)
	}
	for _, b := range part.Backups {
		fmt.Fprintf(p.Stdout, "Would restore volume %s from %s\n", b.Volume, describeBackup(b))
	}
}

// plan is the dry run of volume rm. on names the machines that have copies.
func (r *removal) plan(ctx context.Context, on string) error {
	if err := r.check(ctx); err != nil {
		return fmt.Errorf("volume rm: %w", err)
	}
	reportRemoval(r.p, r.names, r.first)
	PrintLastBackups(r.p, r.backedUp)
	fmt.Fprintf(r.p.Stdout, "Would remove volume %s from %s\n", strings.Join(r.names, ", "), on)
	return nil
}

func reportRemoval(p *cli.Program, names []string, v api.Volume) {
	for _, name := range names {
		p.Report.Changed(cli.Change{Kind: "volume", Name: name, Action: "remove", Machine: v.Called()})
	}
}
