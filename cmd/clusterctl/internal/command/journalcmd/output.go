package journalcmd

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Line is an entry of a unit's journal.
type Line struct {
	Unit      unit.Name
	Time      time.Time
	Text      string
	BySystemd bool // it is about the unit, and not from its program
}

// ReadLines passes on the entries of a request, whose times may be written as for --since.
func ReadLines(ctx context.Context, p *cli.Program, client *api.Client, ask api.JournalRequest, take func(Line) error) error {
	if err := absolute(time.Now(), &ask.Since, &ask.Until); err != nil {
		return cli.UsageError("%v", err)
	}
	ask.Show = []string{"MESSAGE", "_SYSTEMD_UNIT", "UNIT"}
	return readEntries(ctx, p, client, ask, func(e api.JournalEntry) error {
		field := Fields(e)
		return take(Line{unit.Name(field("_SYSTEMD_UNIT")), e.Time, field("MESSAGE"), field("UNIT") != ""})
	})
}
