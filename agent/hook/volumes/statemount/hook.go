package statemount

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/agent/volume/statedir"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// mounterText orders the mounter after the pool's service, so that a shutdown replicates the last writes.
const mounterText = `# Written by clusterd; changes here are lost.
[Unit]
Description=Volume %%i as a state directory
After=` + replica.Unit + `
StopWhenUnneeded=yes
StartLimitIntervalSec=0
CollectMode=inactive-or-failed

[Service]
Type=oneshot
RemainAfterExit=yes
Slice=system.slice
ExecStart=%[1]s ` + Verb + ` attach %%i
ExecStop=%[1]s ` + Verb + ` detach %%i
`

const (
	// detachMax is how long a stop waits for the mounter. After that, its volume counts as in use.
	detachMax   = 10 * time.Second
	detachEvery = 10 * time.Millisecond
)

// Config is what the hook needs of its machine.
type Config struct {
	Dirs    statedir.Dirs
	Volumes *store.Dir
	UnitDir string // where the agent writes unit files
	DropIn  string // the name of its drop-ins
}

// Hook is made by New. It must come after the hook that waits for replicated volumes.
type Hook struct {
	hook.Nop
	env hook.Env
	Config
}

var _ hook.Hook = (*Hook)(nil)

// New returns the hook.
func New(env hook.Env, c Config) *Hook { return &Hook{env: env, Config: c} }

// volumesOf returns the volumes that stand for a unit's directories, whether they exist or not.
func volumesOf(u hook.Unit) (own, possible []string) {
	if u.File == nil {
		return nil, nil
	}
	storage := unit.StorageOf(u.File, u.Name)
	return u.Expand(storage.OwnStateVolumes()), u.Expand(storage.PossibleVolumes())
}

// mountsOf returns what a unit needs mounted. The assignment names a volume also while the disk that
// has the volumes is missing.
func (h *Hook) mountsOf(u hook.Unit) (mounts []statedir.Mount) {
	volumes, possible := volumesOf(u)
	for _, volume := range possible {
		if _, err := os.Lstat(h.Volumes.Volumes().Entry(volume)); err == nil || slices.Contains(u.Pooled, volume) {
			volumes = append(volumes, volume)
		}
	}
	for _, volume := range volumes {
		mounts = append(mounts, statedir.Mount{Volume: volume, Private: u.File.HasDynamicUser()})
	}
	return mounts
}

// Needs has a unit start after its mounters.
func (h *Hook) Needs(u hook.Unit) (n hook.Needs) {
	for _, m := range h.mountsOf(u) {
		const lines = "[Unit]\nRequires=%[1]s\nAfter=%[1]s\n[Service]\n"
		n.DropIn = fmt.Appendf(n.DropIn, lines, m.Unit())
	}
	n.Essential = n.DropIn
	return n
}

// Notify keeps the record of a unit's directories, and the mounter's file.
func (h *Hook) Notify(ctx context.Context, e hook.Event, u hook.Unit) error {
	if u.Name.Type() != "service" {
		return nil
	}
	switch e {
	case hook.Writing:
		if err := h.noteUser(u); err != nil {
			return err
		}
		h.updateClaims(u, false)
		return h.writeMounter(u)
	case hook.Starting:
		return h.checkDropIn(u)
	case hook.Stopped:
		h.awaitDetach(ctx)
	case hook.Done:
		h.updateClaims(u, false)
	case hook.Gone:
		h.updateClaims(u, true)
		return h.Dirs.NoteUser(u.Name, nil)
	}
	return nil
}

// updateClaims holds no unit up: without a claim, a directory only outlasts its unit's stay.
func (h *Hook) updateClaims(u hook.Unit, isLeaving bool) {
	if err := h.Dirs.UpdateClaims(u.Name, isLeaving); err != nil {
		h.env.Log.Warn("a state directory is not recorded as its unit's own", "unit", u.Name, "error", err)
	}
}

func (h *Hook) noteUser(u hook.Unit) error {
	own, possible := volumesOf(u)
	var paths []string
	if u.File != nil {
		isElsewhere := func(path string) bool { return !strings.HasPrefix(path, "/var/lib") }
		paths = slices.DeleteFunc(u.Expand(u.File.Directories(u.Name)), isElsewhere)
	}
	if err := h.Dirs.NoteUser(u.Name, slices.Concat(own, possible, paths)); err != nil {
		return fmt.Errorf("record the StateDirectory= of %s: %w", u.Name, err)
	}
	return nil
}

func (h *Hook) writeMounter(u hook.Unit) error {
	if len(h.mountsOf(u)) == 0 {
		return nil
	}
	file := filepath.Join(h.UnitDir, string(statedir.Mounter))
	program, err := os.Executable()
	if err != nil {
		return err
	}
	text := fmt.Appendf(nil, mounterText, program)
	if has, _ := os.ReadFile(file); bytes.Equal(has, text) { // one that can't be read is written again
		return nil
	}
	if err := atomicfile.WritePublic(file, text); err != nil {
		return fmt.Errorf("write %s, which mounts the volumes of %s: %w", statedir.Mounter, u.Name, err)
	}
	return nil
}

// checkDropIn delays a start if a directory has become a volume since the unit's drop-in was planned.
func (h *Hook) checkDropIn(u hook.Unit) error {
	lines := h.Needs(u).Essential
	if len(lines) == 0 {
		return nil
	}
	written, _ := os.ReadFile(filepath.Join(h.UnitDir, string(u.Name)+".d", h.DropIn)) // the next plan writes it
	if !bytes.Contains(written, lines) {
		return fmt.Errorf("%w: its StateDirectory= has become a volume", hook.ErrDelayed)
	}
	return nil
}

// awaitDetach waits for the mounters that have no unit any more. systemd stops them only after the
// unit's stop has ended, and a restore that follows at once would find the volume in use.
func (h *Hook) awaitDetach(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, detachMax)
	defer cancel()
	for {
		users, _ := h.Dirs.Users() // whoever needs the volume reports that
		if !slices.ContainsFunc(users, h.isLeftOver) || !backoff.Sleep(ctx, detachEvery) {
			return
		}
	}
}

// isLeftOver is false for a mounter that waits for a restore, and so has mounted nothing.
func (h *Hook) isLeftOver(c *store.Container) bool {
	return statedir.IsMounter(c) && !h.Volumes.Volumes().IsHeld(c.Volumes[0].Name)
}
