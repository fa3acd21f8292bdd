package program

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/hook/image/pull"
	"github.com/clusterd/clusterd/agent/image/program"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// Config is what the hook works with. All fields are required.
type Config struct {
	// Dir has the installed programs. Rendered units expect it to be [bundle.ProgramsDir].
	Dir  string
	Pull pull.Puller
	// Tool runs nsrun-image outside clusterd's sandbox.
	Tool func(ctx context.Context, stdin io.Reader, stdout io.Writer, args ...string) error
}

// Hook installs and removes programs. Make it with New.
type Hook struct {
	hook.Nop
	Config
	env   hook.Env
	swept chan struct{} // unused may have entries

	removing sync.Mutex // held while the tool removes programs

	mu     sync.Mutex
	named  map[unit.Hash][]bundle.File // the programs of the unit files that were fetched
	unused []string                    // the IDs of the programs to remove
}

var _ hook.Sweeper = (*Hook)(nil)

// New returns the hook.
func New(env hook.Env, c Config) *Hook {
	return &Hook{Config: c, env: env, swept: make(chan struct{}, 1), named: map[unit.Hash][]bundle.File{}}
}

// Needs asks for a unit's programs before it starts. They are read-only even for root: what a
// service wrote beside its program would be lost with the next version.
func (h *Hook) Needs(u hook.Unit) (n hook.Needs) {
	if len(bundle.Programs(u.Source)) == 0 {
		return n
	}
	name := "get the programs of " + string(u.Name)
	n.Steps = []hook.Step{{Name: name, When: hook.BeforeStart, Reason: "they travel with it"}}
	n.DropIn = h.dropIn(u)
	return n
}

// dropIn binds a unit's own programs into a sandbox that hides their directory, as TemporaryFileSystem=/var does.
func (h *Hook) dropIn(u hook.Unit) (lines []byte) {
	if u.File == nil || !unit.HostPathsOf(u.File).MountsOver(h.Dir) {
		return []byte("ReadOnlyPaths=" + h.Dir + "\n")
	}
	for _, f := range bundle.Programs(u.Source) {
		lines = fmt.Appendf(lines, "BindReadOnlyPaths=%s\n", filepath.Join(h.Dir, f.ID()))
	}
	return lines
}

// Do installs a unit's programs, unless they are here.
func (h *Hook) Do(ctx context.Context, _ hook.Step, u hook.Unit) error {
	for _, f := range bundle.Programs(u.Source) {
		if err := h.install(ctx, u.Name, f); err != nil {
			return fmt.Errorf("./%s: %w", f.Path, err)
		}
	}
	return nil
}

// Notify notes the programs of a fetched file. It installs them before the file is written, because a
// timer or a socket starts its service without a step of the agent.
func (h *Hook) Notify(ctx context.Context, e hook.Event, u hook.Unit) error {
	switch e {
	case hook.Writing:
		return h.Do(ctx, hook.Step{}, u)
	case hook.Fetched:
		if programs := bundle.Programs(u.Source); len(programs) > 0 {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.named[u.Hash] = programs
		}
	}
	return nil
}

func (h *Hook) install(ctx context.Context, u unit.Name, f bundle.File) error {
	if h.claim(f.ID()) {
		return nil
	}
	defer h.env.Agent.ShowProgress(ctx, u, registry.Reason{})
	progress := func(line string) { h.env.Agent.ShowProgress(ctx, u, registry.PullReason("./"+f.Path, line)) }
	if _, err := h.Pull(ctx, f.Image, false, nil, progress); err != nil {
		return err
	}
	return h.Tool(ctx, nil, nil, "for-clusterd", "install-program", f.Image)
}

// claim calls off the removal of a program, and says whether it is installed. A rollback asks for
// the program that has just become unused.
func (h *Hook) claim(id string) bool {
	h.mu.Lock()
	h.unused = slices.DeleteFunc(h.unused, func(other string) bool { return other == id })
	h.mu.Unlock()
	h.removing.Lock()
	defer h.removing.Unlock()
	_, err := os.Stat(filepath.Join(h.Dir, id))
	return err == nil
}

// Sweep finds the programs that no unit has, for Run to remove.
func (h *Hook) Sweep(inUse func(unit.Hash) bool) {
	ids, err := program.Installed(h.Dir)
	if err != nil {
		h.env.Log.Warn("installed programs not checked", "error", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.named, func(file unit.Hash, _ []bundle.File) bool { return !inUse(file) })
	wanted := map[string]bool{}
	for _, programs := range h.named {
		for _, f := range programs {
			wanted[f.ID()] = true
		}
	}
	// A unit file on the machine names a program by its ID, as it names bundled files by their hash.
	h.unused = slices.DeleteFunc(ids, func(id string) bool { return wanted[id] || inUse(unit.Hash(id)) })
	if len(h.unused) > 0 {
		hook.Signal(h.swept)
	}
}

// Run removes unused programs, which takes too long for Sweep.
func (h *Hook) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.swept:
			h.removeUnused(ctx)
		}
	}
}

func (h *Hook) removeUnused(ctx context.Context) {
	h.removing.Lock()
	defer h.removing.Unlock()
	h.mu.Lock()
	ids := h.unused
	h.unused = nil
	h.mu.Unlock()
	if len(ids) == 0 {
		return
	}
	err := h.Tool(ctx, nil, nil, append([]string{"for-clusterd", "remove-programs"}, ids...)...)
	if err != nil && ctx.Err() == nil {
		h.env.Log.Warn("unused programs not removed", "error", err)
	}
}
