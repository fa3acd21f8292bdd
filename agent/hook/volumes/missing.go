package volumes

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
	"github.com/clusterd/clusterd/unit/lib/phrase"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// A machine may boot without its data disk, or return with a new one. Its units must not start empty then,
// though they may after somebody has deleted their data. So a record names the disk on which the data
// was last seen. Data that is gone from that disk was deleted. If another disk is in its place, the data
// is missing: the record stays, and its units wait until the data is back or an operator gives it up.

// missingRecheck is how often missing data is looked for while no unit waits for it.
const missingRecheck = time.Minute

// noteLook enters in a record whether its data was found, and which disk is in its place.
func noteLook(v *registry.Volume, hasData bool, disk uint64) {
	if hasData {
		v.Disk = disk
	} else if v.GivenUp || v.Disk == disk {
		v.Disk = 0
	}
	v.Missing = !hasData && v.Disk != 0
	v.GivenUp = false
}

// awaitData holds a unit back while some of its data is missing. names are its volumes and directories.
func (h *Hook) awaitData(ctx context.Context, u hook.Unit, names []string) error {
	if u.File == nil {
		return nil
	}
	if err := h.readFirst(ctx, names); err != nil {
		return fmt.Errorf("%w: read where its data was: %w", hook.ErrDelayed, err)
	}
	pauses := backoff.Backoff{First: retryFirst, Max: retryMax, NoJitter: true}
	isShown := false
	for {
		name := h.firstOnOtherDisk(u, names)
		if name == "" {
			return nil
		}
		if h.recordOf(name).GetMissing() && !isShown {
			isShown = true
			h.env.Agent.ShowProgress(ctx, u.Name, registry.Reason{Kind: registry.KindRestore, Text: missingText(name)})
			defer h.env.Agent.ShowProgress(ctx, u.Name, registry.Reason{})
		}
		h.ReportAgain() // Run looks for the data, and reads whether it is given up
		if !pauses.Wait(ctx) {
			return fmt.Errorf("%w: %s is missing: %w", hook.ErrDelayed, name, ctx.Err())
		}
	}
}

func missingText(name string) string {
	return "waits for its data (" + name + "), which is missing on this machine; mount its disk, " +
		"or start without it: clusterctl volume promote " + phrase.ShellWord(name)
}

// readFirst reads the records, unless that was done once. A unit without data doesn't fail for them.
func (h *Hook) readFirst(ctx context.Context, names []string) error {
	h.mu.Lock()
	wasRead := h.stored != nil
	h.mu.Unlock()
	if wasRead {
		return nil
	}
	if err := h.read(ctx); len(names) > 0 {
		return err
	}
	return nil
}

// firstOnOtherDisk returns a volume or directory of a unit that was last seen on another disk than the one
// in its place; empty if there is none, or the unit may start without its data.
func (h *Hook) firstOnOtherDisk(u hook.Unit, names []string) string {
	disks := h.disksOf(u.Name, names)
	for _, name := range slices.Sorted(maps.Keys(disks)) {
		if now, isKnown := h.diskAt(name); !isKnown || now == disks[name] { // a file system that hangs is mounted
			continue
		}
		if o, _ := u.File.Options(u.Name); o.Fresh || o.Global {
			return ""
		}
		if !h.isMountedByStart(u, name) {
			return name
		}
	}
	return ""
}

// isMountedByStart says that a directory is below a mount unit which the unit requires, and which is not
// mounted yet. A wait would never end, and systemd starts the unit only together with that mount.
func (h *Hook) isMountedByStart(u hook.Unit, dir string) bool {
	return slices.ContainsFunc(u.File.Dependencies(u.Name), func(d unit.Dependency) bool {
		escaped, isMount := strings.CutSuffix(string(d.Unit), ".mount")
		if !isMount || d.Kind != "Requires" && d.Kind != "BindsTo" {
			return false
		}
		point, err := unit.UnescapePath(escaped)
		if err != nil || !strings.HasPrefix(dir+"/", point+"/") {
			return false
		}
		disk, isKnown := h.diskAt(point)
		diskAbove, _ := h.diskAt(path.Dir(point))
		return isKnown && disk == diskAbove
	})
}

func (h *Hook) diskAt(name string) (disk uint64, isKnown bool) {
	if !unit.IsDirectory(name) {
		return h.here.Disk(), true
	}
	found, isKnown := h.lookAt(name)
	return found.Disk, isKnown
}

// disksOf returns where a unit's data was last seen, by name. That includes the volumes for its image.
func (h *Hook) disksOf(u unit.Name, names []string) map[string]uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	disks := map[string]uint64{}
	for _, name := range names {
		disks[name] = h.known[name].GetDisk()
	}
	for name, v := range h.known {
		if implicit.Is(name) && slices.Contains(v.Units, string(u)) {
			disks[name] = v.Disk
		}
	}
	maps.DeleteFunc(disks, func(_ string, disk uint64) bool { return disk == 0 })
	return disks
}

func (h *Hook) isAnyMissing() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Values(h.known)), (*registry.Volume).GetMissing)
}
