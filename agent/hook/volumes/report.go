package volumes

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// note records that a unit has volumes, and since when it last does; zero: it isn't known.
func (h *Hook) note(u unit.Name, names []string, used time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.noteLocked(u, names, used)
}

func (h *Hook) noteLocked(u unit.Name, names []string, used time.Time) {
	h.inspectSoonLocked(names)
	for _, name := range names {
		if unit.IsDirectory(name) { // they aren't measured: one may be a whole file server
			if !slices.Contains(h.named[u], name) {
				h.named[u] = append(h.named[u], name)
			}
		} else if !used.IsZero() {
			h.coming[name], h.measure[name] = used, used.Add(sizeAfterStart)
		}
		if h.known == nil {
			h.known = map[string]*registry.Volume{}
		}
		h.known[name] = withUser(h.known[name], u, used)
	}
	hook.Signal(h.wake)
}

// measureSoon schedules a look at the sizes of a unit's volumes, and at its directories.
func (h *Hook) measureSoon(names []string) {
	if len(names) == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.inspectSoonLocked(names)
	for _, name := range names {
		if !unit.IsDirectory(name) {
			h.measure[name] = time.Now()
		}
	}
	hook.Signal(h.wake)
}

// withUser is a volume's record with one more unit that had it, first of all if it was the last.
func withUser(v *registry.Volume, u unit.Name, used time.Time) *registry.Volume {
	if v == nil {
		v = &registry.Volume{}
	}
	u, _ = u.StandsInFor() // the data is its unit's
	at := int64(0)
	if !used.IsZero() {
		at = used.UnixMilli()
	}
	latest := at > v.UsedUnixMs
	if !latest && slices.Contains(v.Units, string(u)) {
		return v
	}
	units := slices.DeleteFunc(slices.Clone(v.Units), func(other string) bool { return other == string(u) })
	if latest {
		v.UsedUnixMs, units = at, append([]string{string(u)}, units...)
	} else {
		units = append(units, string(u))
	}
	// Each compose run has a new name. They must not displace the units that still need the data.
	for i := len(units) - 1; i > 0 && len(units) > registry.VolumeUsersMax; i-- {
		if isOneOff, _ := path.Match(oneOffNames, units[i]); isOneOff {
			units = slices.Delete(units, i, i+1)
		}
	}
	v.Units = units[:min(len(units), registry.VolumeUsersMax)]
	return v
}

// oneOffNames matches the units of compose run, of which only the names remain.
const oneOffNames = "*-run-????????.service"

// ReportFirst reports the volumes before the machine counts as alive. After a restore, the engine
// would otherwise take the machine to have none. If it gives up, Run tries again, and logs.
func (h *Hook) ReportFirst(ctx context.Context) {
	pauses := backoff.Backoff{First: retryFirst, Max: retryMax, NoJitter: true}
	for {
		err := h.reportOnce(ctx)
		if !h.env.RetriesFirstReport(err) || !pauses.Wait(ctx) {
			return
		}
	}
}

func (h *Hook) reportOnce(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	if err := h.read(ctx); err != nil {
		return err
	}
	h.scan()
	return h.flush(ctx)
}

// Run keeps the records until ctx ends.
func (h *Hook) Run(ctx context.Context) {
	pauses := backoff.Backoff{First: retryFirst, Max: retryMax, NoJitter: true}
	isOnlyInspection := false // directories are looked at far more often than volumes need to be listed
	recheck := time.NewTicker(missingRecheck)
	defer recheck.Stop()
	for ctx.Err() == nil {
		err := h.read(ctx)
		var next time.Duration
		if err == nil {
			next = min(h.inspectDue(ctx), h.findImplicit())
			if !isOnlyInspection {
				h.scan()
			}
			err = h.flush(ctx)
		}
		isOnlyInspection = false
		if err != nil {
			h.env.Log.Debug("volumes not reported", "error", err)
			next = pauses.Next()
		} else {
			pauses.Reset()
			measure := h.measureDue(ctx)
			isOnlyInspection = next < measure
			next = min(next, measure)
		}
		var whileMissing <-chan time.Time
		if h.isAnyMissing() {
			whileMissing = recheck.C
		}
		select {
		case <-ctx.Done():
		case <-whileMissing:
			h.ReportAgain()
		case <-h.here.Changed():
		case <-h.wake:
		case <-time.After(next):
			continue
		}
		isOnlyInspection = false
		backoff.Sleep(ctx, coalesce)
		hook.Clear(h.here.Changed(), h.wake)
	}
}

// Recheck implements [hook.Rechecker].
func (h *Hook) Recheck() { h.ReportAgain() }

// ReportAgain makes the hook read again what the registry has.
func (h *Hook) ReportAgain() {
	h.mu.Lock()
	h.written = nil
	h.mu.Unlock()
	hook.Signal(h.wake)
}

// read learns what the registry has, and what it knows that is no longer known here.
func (h *Hook) read(ctx context.Context) error {
	h.mu.Lock()
	known := h.written != nil
	h.mu.Unlock()
	if known {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	snapshot, err := h.env.Store.Range(ctx, registry.Prefix(registry.VolumesOf(h.env.Machine)))
	if err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	hasLooked := h.stored != nil // each look comes after the first reading
	h.written = map[string][]byte{}
	h.stored = h.written
	if h.known == nil {
		h.known = map[string]*registry.Volume{}
	}
	for _, rec := range snapshot.Records {
		name := strings.TrimPrefix(rec.Key, registry.VolumesOf(h.env.Machine))
		h.written[name] = rec.Value
		was, err := registry.Decode[registry.Volume](rec)
		if err != nil {
			continue // it is written again
		}
		if now := h.known[name]; now != nil {
			for _, u := range now.Units {
				was = withUser(was, unit.Name(u), time.UnixMilli(now.UsedUnixMs))
			}
			was.BeganEmptyUnixMs = cmp.Or(was.BeganEmptyUnixMs, now.BeganEmptyUnixMs)
			was.SizeBytes = cmp.Or(now.SizeBytes, was.SizeBytes) // the last measurement may not be stored yet
			was.Empty = now.Empty
			was.OnNetwork = was.OnNetwork || now.OnNetwork
			if hasLooked {
				was.Disk = now.Disk
				was.Missing = now.Missing
			}
		}
		h.known[name] = was
		h.inspectSoonLocked([]string{name})
	}
	return nil
}

// scan compares what is known with the volumes that are here. Where there is no place for
// any, their disk may not be mounted: only what is given up is taken back then.
func (h *Hook) scan() {
	disk := h.here.Disk()
	list, err := h.here.List()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		h.env.Log.Warn("volumes not listed", "error", err)
		return
	}
	if h.here.Disk() != disk { // it was mounted meanwhile, so the list may be of either
		h.signal()
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	here := map[string]bool{}
	for _, v := range list {
		here[v.Name] = true
		delete(h.coming, v.Name)
		if h.known[v.Name] == nil {
			h.known[v.Name] = &registry.Volume{}
		}
		noteLook(h.known[v.Name], true, disk)
		if v.MayVanish {
			h.known[v.Name].Disk = 0
		}
		if _, ok := h.measure[v.Name]; !ok {
			h.measure[v.Name] = time.Now()
			if h.known[v.Name].SizeBytes > 0 { // an earlier clusterd looked
				h.measure[v.Name] = time.Now().Add(sizeOften)
			}
		}
		for _, u := range v.Units {
			h.known[v.Name] = withUser(h.known[v.Name], u, v.Used)
		}
		if v.Superseded {
			h.known[v.Name].Units = nil
		}
	}
	for name, v := range h.known {
		if unit.IsDirectory(name) {
			here[name] = !isInStateVolume(name, here) // or else the volume has its data now
		} else if v.GivenUp && !here[name] {
			delete(h.coming, name)
		} else if !here[name] {
			noteLook(v, false, disk)
			if v.Missing || err != nil {
				continue
			}
		}
		if since, coming := h.coming[name]; !here[name] && (!coming || time.Since(since) > makesVolume) {
			delete(h.known, name)
			delete(h.coming, name)
			delete(h.measure, name)
		}
	}
}

// isInStateVolume reports whether one of some volumes is for a directory, or for one above it.
func isInStateVolume(dir string, volumes map[string]bool) bool {
	for ; dir != "/"; dir = path.Dir(dir) {
		if volumes[unit.StateVolume(dir)] {
			return true
		}
	}
	return false
}

// flush writes what the registry doesn't have yet.
func (h *Hook) flush(ctx context.Context) error {
	select {
	case h.turn <- struct{}{}:
		defer func() { <-h.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	for {
		if err := h.read(ctx); err != nil { // it may have been made to forget meanwhile
			return err
		}
		h.mu.Lock()
		var ops []registry.Op
		now := map[string][]byte{}
		for _, name := range slices.Sorted(maps.Keys(h.known)) {
			value := registry.Encode(h.known[name])
			if now[name] = value; !bytes.Equal(value, h.written[name]) && len(ops) < registry.OpsMin {
				ops = append(ops, registry.Op{Key: registry.VolumeKey(h.env.Machine, name), Value: value})
			}
		}
		for _, name := range slices.Sorted(maps.Keys(h.written)) {
			if now[name] == nil && len(ops) < registry.OpsMin {
				ops = append(ops, registry.Op{Delete: registry.Single(registry.VolumeKey(h.env.Machine, name))})
			}
		}
		h.mu.Unlock()
		if len(ops) == 0 {
			return nil
		}
		call, cancel := context.WithTimeout(ctx, hook.AnswerMax)
		_, err := h.env.Store.Commit(call, nil, ops)
		cancel()
		if err != nil {
			return err
		}
		h.mu.Lock()
		for _, op := range ops {
			switch {
			case h.written == nil: // it has forgotten
			case op.Key != "":
				h.written[strings.TrimPrefix(op.Key, registry.VolumesOf(h.env.Machine))] = op.Value
			default:
				delete(h.written, strings.TrimPrefix(op.Delete.From, registry.VolumesOf(h.env.Machine)))
			}
		}
		h.mu.Unlock()
	}
}

// measureDue looks at the sizes that are due, one after the other, reports them, and returns when
// the next one is due.
func (h *Hook) measureDue(ctx context.Context) time.Duration {
	changed := false
	for {
		h.mu.Lock()
		next, name := time.Now().Add(sizeSeldom), ""
		for v, at := range h.measure {
			if at.Before(next) {
				next, name = at, v
			}
		}
		due := name != "" && !next.After(time.Now())
		h.mu.Unlock()
		if !due {
			if changed && h.flush(ctx) != nil {
				return retryMax
			}
			return max(time.Until(next), time.Second)
		}
		began := time.Now()
		size, err := h.here.Size(ctx, name)
		h.mu.Lock()
		h.measure[name] = time.Now().Add(min(max(sizeShare*time.Since(began), sizeOften), sizeSeldom))
		switch v := h.known[name]; {
		case v == nil:
			delete(h.measure, name)
		case err == nil && !v.Missing && differVisibly(v.SizeBytes, size):
			v.SizeBytes, changed = size, true
		}
		h.mu.Unlock()
	}
}

// differVisibly says whether people would write two sizes differently.
func differVisibly(a, b uint64) bool { return max(a, b)-min(a, b) > max(a, b)/50 }
