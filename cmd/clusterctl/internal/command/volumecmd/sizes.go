package volumecmd

import (
	"context"
	"fmt"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// sizedSnapshot is a row of volume snapshots --sizes.
type sizedSnapshot struct {
	api.VolumeSnapshot
	OwnBytes *int64 `json:"ownBytes,omitempty"` // nil: its machine has not said
}

func sizedColumns(full bool) (all []output.Column[sizedSnapshot]) {
	for _, c := range snapshotColumns(full) {
		all = append(all, output.Column[sizedSnapshot]{Name: c.Name, Cell: func(s sizedSnapshot) string { return c.Cell(s.VolumeSnapshot) }})
	}
	return append(all, output.Column[sizedSnapshot]{Name: "size", Cell: func(s sizedSnapshot) string {
		if s.OwnBytes == nil {
			return "-"
		}
		return phrase.Size(uint64(*s.OwnBytes))
	}})
}

func printSizes(ctx context.Context, p *cli.Program, client *api.Client, flags *output.TableFlags, volume string, all []api.VolumeSnapshot) error {
	sizes, err := api.VolumeSizesCall.At(volume).Do(ctx, client, api.None{})
	if err != nil {
		return fmt.Errorf("volume snapshots --sizes: %w", err)
	}
	for _, why := range sizes.Missing {
		p.Note("clusterctl: warning: sizes are missing: %s", why)
	}
	rows := make([]sizedSnapshot, len(all))
	for i, s := range all {
		rows[i].VolumeSnapshot = s
		for _, c := range sizes.Copies {
			if bytes, has := c.OwnBytes[s.Name]; has && c.Machine == s.Machine {
				rows[i].OwnBytes = &bytes
			}
		}
	}
	if err := output.PrintList(p.Stdout, flags, sizedColumns, rows, rows); err != nil {
		return err
	}
	for _, c := range sizes.Copies {
		p.Note("On %s: %s of data, and %s more in snapshots", output.HostOf(c.MachineName), phrase.Size(uint64(c.DataBytes)), phrase.Size(uint64(c.SnapshotBytes)))
	}
	if sizes.LimitBytes > 0 {
		p.Note("The data is limited to %s", phrase.Size(uint64(sizes.LimitBytes)))
	}
	return nil
}
