package systemd

import (
	"bytes"
	"context"
	"slices"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/systemd/tools"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// What systemd says about each run in the journal, by message IDs that never change;
// see systemd.journal-fields(7) and journalctl --catalog.
const (
	saidStarting    = "7d4958e842da4a758f6c1cdc7b36dcc5"
	saidStarted     = "39f53479d3a045ac8e11786248231fbf" // of a job: its start is done, since it has ended well
	saidDeactivated = "7ad2d189f7e94e70a38c781354912448" // for a job that ends well, this comes before the above
	saidStopped     = "9d1aaa27d60140bd96365438aad20286"
)

// endedWell says whether a unit's last start, which nobody awaits any more, had ended well
// before the unit was stopped (a stop cancels a start that is under way). Only a stop that
// wants to know asks; before is the unit's state at that time.
func (d *Driver) endedWell(ctx context.Context, b *bus, stop agent.Request, before string) bool {
	d.mu.Lock()
	done := d.starts[stop.Unit]
	delete(d.starts, stop.Unit)
	d.mu.Unlock()
	if stop.Ended == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, unloadMax) // its end is reported already, or on its way
	defer cancel()
	if done != nil {
		result, err := b.await(ctx, done)
		return err == nil && result == "done"
	}
	// An earlier clusterd began it. A job is never active.
	return before != "active" && d.saidLast(ctx, stop.Unit) == saidStarted
}

// activeOf is a unit's state as systemd reported it; empty while it isn't loaded.
func (d *Driver) activeOf(u unit.Name) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if t := d.tracked[u]; t != nil {
		return t.status.Active
	}
	return ""
}

// saidLast is what systemd said last of a unit's runs in this boot; empty if it said nothing.
func (d *Driver) saidLast(ctx context.Context, u unit.Name) string {
	_, _ = tools.Run(ctx, &bytes.Buffer{}, "journalctl", "--sync") // without it, the last words may be missing
	all := []string{saidStarting, saidStarted, saidDeactivated, saidStopped}
	about := []string{"_PID=1", "UNIT=" + string(u)}
	for _, id := range all {
		about = append(about, "MESSAGE_ID="+id)
	}
	var entry bytes.Buffer
	if err := d.tools.Entries(ctx, api.JournalRequest{Lines: 1, Boot: "0", Show: []string{"MESSAGE_ID"}, Fields: [][]string{about}}, &entry); err != nil {
		d.log.Warn("the end of a run was not found in the journal; a job may run again", "unit", u, "error", err)
		return ""
	}
	if i := slices.IndexFunc(all, func(id string) bool { return bytes.Contains(entry.Bytes(), []byte(id)) }); i >= 0 {
		return all[i]
	}
	return ""
}
