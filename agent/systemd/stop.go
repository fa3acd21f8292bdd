package systemd

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/systemd/tools"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// stopTries bounds how often a unit is stopped again after systemd began to start it
// again, because another unit that requires it is being restarted.
const stopTries = 5

func (d *Driver) stop(ctx context.Context, b *bus, s agent.Request) error {
	u := s.Unit
	if err := b.noteDependents(ctx, s); err != nil {
		return err
	}
	starting, err := b.noteInterruption(ctx, s)
	if err != nil {
		return fmt.Errorf("stop %s: %w", u, err)
	}
	before := d.activeOf(u)
	result, err := d.job(ctx, b, "StopUnit", s)
	for try := 1; result == "canceled" && try < stopTries; try++ {
		result, err = d.job(ctx, b, "StopUnit", s)
	}
	if ended := d.endedWell(ctx, b, s, before); ended {
		s.Ended()
	}
	if starting && d.lastJournalEvent(ctx, u) == eventStarted { // it was done between the look and the stop
		s.Interrupts(false)
	}
	switch {
	case isNoSuchUnit(err):
		return nil
	case err != nil:
		return fmt.Errorf("stop %s: %w", u, err)
	case result != "done":
		return fmt.Errorf("stop %s: systemd's job ended as %s", u, result)
	}
	return nil
}

// noteDependents calls a request's Withdraw and Dependents, if it has them.
func (b *bus) noteDependents(ctx context.Context, s agent.Request) error {
	for _, tell := range []func([]unit.Name) error{s.Withdraw, s.Dependents} {
		if tell == nil {
			continue
		}
		units, err := b.dependents(ctx, s.Unit)
		if err != nil {
			return err
		}
		if err := tell(units); err != nil {
			return err
		}
	}
	return nil
}

// dependents returns the running units that stop when u does, and that systemd
// would start again if it restarted u.
func (b *bus) dependents(ctx context.Context, u unit.Name) ([]unit.Name, error) {
	found := []unit.Name{u}
	for i := 0; i < len(found); i++ {
		for _, property := range []string{"RequiredBy", "RequisiteOf", "BoundBy", "ConsistsOf"} {
			var names []string
			if err := b.property(ctx, unitPath(found[i]), unitIface, property, &names); err != nil && !isGone(err) {
				return nil, err
			}
			for _, n := range names {
				var active string
				err := b.property(ctx, unitPath(unit.Name(n)), unitIface, "ActiveState", &active)
				if err == nil && active != "inactive" && active != "failed" && !slices.Contains(found, unit.Name(n)) {
					found = append(found, unit.Name(n))
				}
			}
		}
	}
	return found[1:], nil
}

// What systemd says about each run in the journal, by message IDs that never change;
// see systemd.journal-fields(7) and journalctl --catalog.
const (
	eventStarting    = "7d4958e842da4a758f6c1cdc7b36dcc5"
	eventStarted     = "39f53479d3a045ac8e11786248231fbf" // of a job: its start is done, since it has ended well
	eventDeactivated = "7ad2d189f7e94e70a38c781354912448" // for a job that ends well, this comes before the above
	eventStopped     = "9d1aaa27d60140bd96365438aad20286"
)

// resultMax is how long the result of a job that has ended may take to arrive.
const resultMax = time.Second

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
	ctx, cancel := context.WithTimeout(ctx, resultMax) // its end is reported already, or on its way
	defer cancel()
	if done != nil {
		result, err := b.await(ctx, done)
		return err == nil && result == "done"
	}
	// An earlier clusterd began it. A job is never active.
	return before != "active" && d.lastJournalEvent(ctx, stop.Unit) == eventStarted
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

// ExitedByItself reports whether a service's last run in this boot has ended well, and nobody had stopped it.
func (d *Driver) ExitedByItself(ctx context.Context, u unit.Name) bool {
	return d.lastJournalEvent(ctx, u) == eventDeactivated
}

// lastJournalEvent is what systemd said last of a unit's runs in this boot; empty if it said nothing.
func (d *Driver) lastJournalEvent(ctx context.Context, u unit.Name) string {
	_, _ = tools.Run(ctx, &bytes.Buffer{}, "journalctl", "--sync") // without it, the last words may be missing
	all := []string{eventStarting, eventStarted, eventDeactivated, eventStopped}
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

// mayIgnoreTerm says whether a service was stopped while it was still starting. systemd
// runs no ExecStop= then, and sends TERM only, which the kernel keeps from a container's
// first process that doesn't handle it: systemd would wait for all of TimeoutStopSec=.
func mayIgnoreTerm(before, now string) bool {
	return now == "stop-sigterm" && (before == "start" || before == "start-post")
}

// stopIgnoringTerm ends those of a unit's containers that ignore TERM. A separate unit does
// that, because clusterd's own unit lacks the rights.
func (d *Driver) stopIgnoringTerm(u unit.Name) {
	ctx, cancel := context.WithTimeout(context.Background(), answerMax)
	defer cancel()
	service := tools.Service{Prefix: "clusterd-stop-", Description: "Stop of " + string(u)}
	cmd := service.Command(ctx, d.nsrun, "stop", "--deaf", "--unit", string(u))
	cmd.WaitDelay = time.Second
	if said, err := cmd.CombinedOutput(); err != nil {
		d.log.Debug("container not ended", "unit", u, "reason", err, "said", string(said))
	}
}
