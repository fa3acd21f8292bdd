// Package scoped is the hook that makes the units of a renamed set find each other by their
// short names; see package scope.
//
// nsrun learns the set from a variable, and does the rest for its containers. A plain service
// gets a resolv.conf of its set.
package scoped

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/unit/app/scope"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Hook gives units the names of their set. Make it with New.
type Hook struct {
	hook.Nop
	dir, sets        string
	cluster, machine string
}

// New returns the hook. cluster is the path of network.NamesFile, and machine that of the
// machine's own resolv.conf.
func New(env hook.Env, cluster, machine string) *Hook {
	return &Hook{dir: filepath.Join(env.RunDir, scope.ResolvDir), sets: filepath.Join(env.RunDir, SetsDir), cluster: cluster, machine: machine}
}

// SetsDir, in the run directory, has a link for each service of a renamed set, whose target is the
// set. By it the name server knows commands that don't use the set's resolv.conf.
const SetsDir = "applied-as"

// Bypasses are where glibc asks a daemon of the machine in place of the servers of resolv.conf.
const Bypasses = "-/run/systemd/resolve/io.systemd.Resolve -/run/nscd/socket"

// setOf returns the set that a service was applied as, and whether it gets a resolv.conf from
// here. One that runs nsrun doesn't: that needs the machine's own mounts. One that has joined a
// network gets its own from package joined.
func setOf(u hook.Unit) (set string, plain bool) {
	if u.File == nil || u.Name.Type() != "service" {
		return "", false
	}
	set = u.File.AppliedAs()
	return set, set != "" && !u.File.CallsRuntime() && len(u.File.Joined(u.Name)) == 0
}

// Needs tells a service its set.
func (h *Hook) Needs(u hook.Unit) (n hook.Needs) {
	set, plain := setOf(u)
	if set != "" {
		n.DropIn = fmt.Appendf(nil, "Environment=%s=%s\n", scope.Variable, set)
	}
	if plain {
		n.DropIn = fmt.Appendf(n.DropIn, "BindReadOnlyPaths=%s:/etc/resolv.conf\nInaccessiblePaths=%s\n", filepath.Join(h.dir, set), Bypasses)
	}
	return n
}

// Notify writes the resolv.conf of a unit's set before a start, and with the unit's file: a timer
// or a socket may start the service.
func (h *Hook) Notify(_ context.Context, e hook.Event, u hook.Unit) error {
	if e == hook.Gone {
		return h.record(u, "")
	}
	if u.File == nil || e != hook.Planned && e != hook.Writing {
		return nil
	}
	set, plain := setOf(u)
	if err := h.record(u, set); err != nil || !plain {
		return err
	}
	cluster, err := os.ReadFile(h.cluster)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s finds the units of %s through this machine's name server, which is stopped; start it: systemctl start clusterd-names.socket", u.Name, set)
	}
	machine, _ := os.ReadFile(h.machine) // a machine without one has no search domains
	file, text := filepath.Join(h.dir, set), network.ResolvOfSet(set, string(cluster), string(machine))
	if err == nil {
		err = os.MkdirAll(h.dir, 0o755)
	}
	if old, _ := os.ReadFile(file); err == nil && string(old) != text {
		err = atomicfile.Write(file, []byte(text), 0o644)
	}
	if err != nil {
		return fmt.Errorf("write the resolv.conf of the application %s: %w", set, err)
	}
	return nil
}

// record brings a unit's link in SetsDir up to date; set is empty if it is to have none.
func (h *Hook) record(u hook.Unit, set string) (err error) {
	link := filepath.Join(h.sets, string(u.Name))
	old, _ := os.Readlink(link) // most units have none
	if old == set {
		return nil
	}
	if old != "" {
		err = os.Remove(link)
	}
	if set != "" {
		// The name server has no privileges, whatever our umask is.
		err = errors.Join(err, os.MkdirAll(h.sets, 0o755), os.Chmod(h.sets, 0o755), os.Symlink(set, link))
	}
	if err != nil {
		return fmt.Errorf("record the application of %s for the name server: %w", u.Name, err)
	}
	return nil
}
