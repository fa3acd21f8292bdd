package runtime

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// bundles has the OCI bundle of each container with hooks. It is not in nsrun's own directories,
// which a container's root can't enter.
const bundles = "/run/nsrun-bundles"

func bundleDir(id string) string  { return bundles + "/" + id }
func bundleRoot(id string) string { return bundleDir(id) + "/rootfs" }

// makeBundle is the parent's step that writes the bundle, and records the hooks for [Dir.EndHooks].
type makeBundle struct{}

func (makeBundle) String() string { return "write an OCI bundle for the hooks in " + bundles }

func (l *launch) makeBundle() error {
	l.dir.EndHooks() // an earlier container may have had the same devices
	s := l.plan.Spec
	type object = map[string]any
	config, _ := json.Marshal(object{ // these have only strings and numbers
		"ociVersion": ociVersion, "hostname": s.Hostname,
		"root":    object{"path": bundleRoot(s.ID), "readonly": s.ReadOnly},
		"process": object{"args": s.Argv, "env": s.Env, "cwd": s.WorkDir, "user": object{"uid": l.message.uid, "gid": l.message.gid}},
	})
	hooks, _ := json.Marshal(s.Hooks)
	owner := 0
	if l.plan.mapped() {
		owner = int(l.ids)
	}
	err := errors.Join(
		os.MkdirAll(l.dir.HooksDir(), 0o700),
		atomicfile.Write(l.dir.HooksDir()+"/"+s.ID, hooks, 0o600),
		os.MkdirAll(bundles, 0o711),
		os.Mkdir(bundleDir(s.ID), 0o700),
		os.Mkdir(bundleRoot(s.ID), 0o755),
		os.WriteFile(bundleDir(s.ID)+"/config.json", config, 0o644),
		os.Chown(bundleDir(s.ID), owner, owner),
	)
	if err != nil {
		return fmt.Errorf("write the bundle for hooks: %w", err)
	}
	return nil
}

// EndHooks runs the poststop hooks of all containers that have ended, each once, and removes their
// bundles. As OCI requires, a failure is only a warning.
func (d *Dir) EndHooks() {
	if err := d.endHooks(); err != nil {
		fmt.Fprintf(os.Stderr, "nsrun: warning: %v\n", err)
	}
}

func (d *Dir) endHooks() error {
	entries, err := os.ReadDir(d.HooksDir())
	if errors.Is(err, os.ErrNotExist) || err == nil && len(entries) == 0 {
		return nil
	}
	all, listErr := d.List() // after the entries: a container has its record before its hooks
	if err := errors.Join(err, listErr); err != nil {
		return fmt.Errorf("find poststop hooks: %w", err)
	}
	for _, e := range entries {
		id := e.Name()
		if len(id) == store.IDLength && !slices.ContainsFunc(all, func(c *Container) bool { return c.ID == id && c.Live != nil }) {
			err = errors.Join(err, d.runPoststop(id))
		}
	}
	return err
}

func (d *Dir) runPoststop(id string) error {
	file := d.HooksDir() + "/" + id
	data, err := os.ReadFile(file)
	if err == nil {
		err = os.Remove(file)
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil // another nsrun runs them
	}
	var hooks []Hook
	if err == nil {
		err = json.Unmarshal(data, &hooks)
	}
	if err != nil {
		return fmt.Errorf("read the hooks of container %s: %w", id, err)
	}
	for _, h := range hooks {
		if h.Stage == Poststop {
			err = errors.Join(err, h.run(hookState{Version: ociVersion, ID: id, Status: "stopped", Bundle: bundleDir(id)}, inputs{}, forkInto{}))
		}
	}
	return errors.Join(err, os.RemoveAll(bundleDir(id)))
}
