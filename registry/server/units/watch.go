package units

import (
	"bytes"
	"encoding/json"
	"hash/maphash"
	"io"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Changes that come in a burst go out together: after a look at the units there
// is a pause, in proportion to what the look took, so that watching a thousand
// units does not take the processor from starting them. Clients that watch one
// unit hear of a change within a millisecond.
const watchPauseMax = 200 * time.Millisecond

func (h handlers) watch(r *handler.Request, request api.WatchRequest) error {
	if len(request.Names) == 0 {
		return api.BadRequest("watch units: no names are given")
	}
	if _, err := h.Recent(r.Context()); err != nil {
		return err
	}
	ctx, cancel := r.FollowContext()
	defer cancel()
	out := r.Open()
	beat := time.NewTicker(h.Heartbeat)
	defer beat.Stop()
	names := slices.Compact(slices.Sorted(slices.Values(request.Names)))
	sent := newWatched(names)
	for {
		changed := h.Cache.Changed()
		begun := time.Now()
		if sent.sendChanged(h.Cached(), out) != nil {
			return nil // the watcher left
		}
		backoff.Sleep(ctx, min(10*time.Since(begun), watchPauseMax))
		for quiet := true; quiet; {
			select {
			case <-ctx.Done():
				out.End(0, handler.LostRights(ctx))
				return nil
			case <-changed:
				quiet = false
			case <-beat.C:
				if _, err := out.Write([]byte{'\n'}); err != nil {
					return nil
				}
			}
		}
	}
}

// watched is what a watcher was told.
type watched struct {
	names []unit.Name
	marks []uint64
	sent  []uint64 // hashes of the lines; 0: none yet
	seed  maphash.Seed
}

func newWatched(names []unit.Name) *watched {
	return &watched{names: names, marks: make([]uint64, len(names)), sent: make([]uint64, len(names)), seed: maphash.MakeSeed()}
}

// linesBytes is how much is collected for one write.
const linesBytes = 256 << 10

// sendChanged writes a line for each unit that has changed since it was last sent.
func (w *watched) sendChanged(p *status.Snapshot, to io.Writer) error {
	var out bytes.Buffer
	machines := p.MachinesWithUnits()
	base := newMark()
	for _, m := range machines {
		base = base.text(string(m)).text(p.Machine(m).State).text(p.Machine(m).Incarnation)
	}
	for i, name := range w.names {
		mark := uint64(markUnit(p, base, machines, name))
		if w.sent[i] != 0 && w.marks[i] == mark {
			continue
		}
		w.marks[i] = mark
		u, _ := unitstatus.Of(p).Get(name)
		line, err := json.Marshal(u)
		hash := maphash.Bytes(w.seed, line)
		if err != nil || hash == w.sent[i] {
			continue // a Unit always has a JSON form
		}
		w.sent[i] = hash
		out.Write(line)
		if out.WriteByte('\n'); out.Len() >= linesBytes {
			if _, err := out.WriteTo(to); err != nil {
				return err
			}
		}
	}
	_, err := out.WriteTo(to)
	return err
}

// mark is a number that differs when a unit's records do: looking at their
// revisions is much cheaper than reading them.
type mark uint64

// FNV-1a's parameters.
func newMark() mark { return 14695981039346656037 }

func (m mark) add(n uint64) mark { return (m ^ mark(n)) * 1099511628211 }

func (m mark) text(s string) mark {
	for i := range len(s) {
		m = m.add(uint64(s[i]))
	}
	return m.add(256)
}

func markUnit(p *status.Snapshot, m mark, machines []registry.MachineID, name unit.Name) mark {
	add := func(key string) bool {
		rec, there := p.View.Get(key)
		m = m.add(uint64(rec.Modified))
		return there
	}
	add(registry.UnitKey(name))
	add(registry.PendingKey(name))
	if template, ok := name.Template(); ok {
		add(registry.UnitKey(template))
	}
	for _, machine := range machines {
		add(registry.ObservedKey(machine, name))
		if add(registry.AssignmentKey(machine, name)) {
			add(registry.AssignmentKey(machine, name.StandIn()))
			add(registry.ObservedKey(machine, name.StandIn()))
		}
	}
	return m
}
