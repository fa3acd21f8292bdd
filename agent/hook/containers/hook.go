package containers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/runtime/continuity"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container/hostname"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Config is what the hook needs of its machine. All fields are required.
type Config struct {
	// NamesDir is a durable directory for the kept host names. They are never removed, since a unit
	// may return to its volume, and the registry has none for global units.
	NamesDir string
	// Layers are the kept layers in nsrun's store, which clusterd can only read.
	Layers interface {
		Units() ([]string, error)
	}
	// RemoveLayer deletes a unit's writable layer.
	RemoveLayer func(context.Context, unit.Name) error
}

// Hook prepares the runs of containers. Make it with New.
type Hook struct {
	hook.Nop
	Config
	env hook.Env
	dir continuity.Dir

	mu   sync.Mutex
	kept map[unit.Name]string // the kept host names of the units that are here
}

// New returns the hook.
func New(env hook.Env, c Config) *Hook {
	dir := continuity.Dir(filepath.Join(env.RunDir, continuity.DirName))
	return &Hook{Config: c, env: env, dir: dir, kept: map[unit.Name]string{}}
}

// Notify writes a service's settings before a start, and with its file: a timer may start it. Every
// service gets them, since any script can run a container.
func (h *Hook) Notify(ctx context.Context, e hook.Event, u hook.Unit) error {
	switch {
	case u.Name.Type() != "service":
	case e == hook.Gone:
		h.setKept(u.Name, "")
		h.removeLayers(ctx, func(owner unit.Name) bool { return owner == u.Name })
		return h.dir.Remove(string(u.Name))
	case u.File == nil:
	case e == hook.Writing:
		return h.prepare(u, settingsOf(u, h.env.Machine))
	case e == hook.Starting:
		return errors.Join(h.prepare(u, settingsOf(u, h.env.Machine)), h.endPauses(u))
	}
	return nil
}

// prepare writes a unit's settings, with its kept host name if it has one.
func (h *Hook) prepare(u hook.Unit, s continuity.Settings) error {
	s.IsScripted = unit.RunsOf(u.File).IsScripted()
	file := filepath.Join(h.NamesDir, string(u.Name))
	saved, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read the host name of %s: %w", u.Name, err)
	}
	if kept := cmp.Or(h.keptBy(u.Name), u.KeptHostName, string(saved)); hostname.IsDefault(kept) {
		s.HostName = kept
		h.setKept(u.Name, kept)
		// A full disk must not prevent the start, and the next start tries again.
		if err := errors.Join(os.MkdirAll(h.NamesDir, 0o700), atomicfile.Update(file, []byte(kept))); err != nil {
			h.env.Log.Warn("host name not saved; it may change at a reboot", "unit", u.Name, "error", err)
		}
	}
	if err := h.dir.SetSettings(string(u.Name), s); err != nil {
		return fmt.Errorf("write the settings for the container of %s: %w", u.Name, err)
	}
	return nil
}

// endPauses lets a deliberate start go ahead in a crash loop. systemd would also wait for the
// pauses of the units that it starts after.
func (h *Hook) endPauses(u hook.Unit) error {
	err := h.dir.ForgetCrashes(string(u.Name))
	for _, d := range u.File.Dependencies(u.Name) {
		if d.Kind == "After" && !strings.Contains(string(d.Unit), "/") {
			err = errors.Join(err, h.dir.ForgetCrashes(string(d.Unit)))
		}
	}
	return err
}

// Adopt reads the kept host names of the units that are here already, and writes missing settings.
func (h *Hook) Adopt(units iter.Seq[hook.Unit]) {
	for u := range units {
		if u.Name.Type() != "service" {
			continue
		}
		s, err := h.dir.Settings(string(u.Name))
		if err != nil || s.HostName == "" { // existing settings were made with the assignment, which u lacks
			s = settingsOf(u, h.env.Machine)
		}
		if err := h.prepare(u, s); err != nil {
			h.env.Log.Warn("container may lose its host name and files in a crash", "unit", u.Name, "error", err)
		}
	}
}

// ReportFirst does nothing: the names are part of the units' reports.
func (h *Hook) ReportFirst(context.Context) {}

// ReportAgain does nothing, for the same reason.
func (h *Hook) ReportAgain() {}

// Annotate reports a unit's kept host name, for the leader to record.
func (h *Hook) Annotate(u unit.Name, o *registry.Observed) { o.KeptHostName = h.keptBy(u) }

func (h *Hook) keptBy(u unit.Name) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.kept[u]
}

func (h *Hook) setKept(u unit.Name, name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.kept[u] = name
	if name == "" {
		delete(h.kept, u)
	}
}
