package fence

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// VolumesService is the unit that granted units are bound to. Its process is a [Freezer].
const VolumesService = "cluster-lease-volumes.service"

// Binding is the lease that a unit depends on.
type Binding int

const (
	Unbound Binding = iota
	// ToMachine ends the unit with the machine's lease.
	ToMachine
	// ToVolumes makes it a granted unit: the standbys of its volumes can renew its lease, too.
	ToVolumes
)

// BindingIn reads a drop-in.
func BindingIn(dropIn []byte) Binding {
	switch {
	case bytes.Contains(dropIn, []byte("BindsTo="+Service)):
		return ToMachine
	case bytes.Contains(dropIn, []byte("BindsTo="+VolumesService)):
		return ToVolumes
	}
	return Unbound
}

// The switch's files about granted units.
const (
	grantedDir = "granted" // has a file for each
	lapsedDir  = "lapsed"  // has one for each that must not start, with the path of its cgroup if it is frozen
	killedDir  = "killed"  // has one for each that was killed past its deadline, until the agent has seen it stop
	// grantedEnded is the file "ended" for granted units alone.
	grantedEnded = "ended-granted"
	// registryFile names the registry under which granted units last had the machine's lease.
	registryFile = "registry"
	// neverFreeze is in the file of a unit that is killed instead.
	neverFreeze = "kill\n"
)

func noteGrantedEnded(disk Disk, dir string) error {
	return errors.Join(disk.Replace(filepath.Join(dir, grantedEnded), ""), disk.Replace(EndedFile(dir), ""))
}

// Permit describes a unit that is to be allowed.
type Permit struct {
	Binding
	// Floats says that it has a floating address, which leaves the machine only when the unit ends.
	Floats bool
}

// NoteRegistry records the registry that acknowledges the machine: its cluster and epoch.
func (s *Switch) NoteRegistry(name string) error { return s.disk.Replace(s.path(registryFile), name) }

// EndUnproven is called before a new lease would thaw units. Only the registry under which they were
// frozen knows whether they were replaced. After a restore they are killed, and start like new ones.
func (s *Switch) EndUnproven(ctx context.Context, registry string, kill Kill) error {
	if before, _ := s.disk.Read(s.path(registryFile)); before == registry {
		return nil
	}
	names, err := s.Allowed()
	lapsed := slices.DeleteFunc(names, func(u unit.Name) bool { return !s.IsGranted(u) || s.HeldFor(u) })
	if err == nil && len(lapsed) > 0 {
		err = noteGrantedEnded(s.disk, s.dir)
		_, failed := kill(ctx, lapsed...)
		err = errors.Join(err, failed, s.awaitEnd(ctx, lapsed))
	}
	if err != nil {
		return fmt.Errorf("end frozen units: %w", err)
	}
	return s.NoteRegistry(registry)
}

// awaitEnd returns when the freezer has seen that units were killed, and has kept them from restarting.
func (s *Switch) awaitEnd(ctx context.Context, units []unit.Name) error {
	isFrozen := func(u unit.Name) bool {
		cgroup, _ := s.disk.Read(filepath.Join(s.dir, lapsedDir, string(u)))
		return strings.TrimSpace(cgroup) != ""
	}
	for slices.ContainsFunc(units, isFrozen) {
		if !backoff.Sleep(ctx, lookLapsedEvery) {
			return ctx.Err()
		}
	}
	return nil
}

// bind tells the freezer of a unit, and fails while that must not start. The freezer marks a unit
// before it looks for the permission, and this is called after the permission is written. So no
// start meets a stop that the freezer has just decided on.
func (s *Switch) bind(u unit.Name, p Permit) error {
	marker := filepath.Join(s.dir, grantedDir, string(u))
	if p.Binding != ToVolumes {
		return s.disk.Remove(marker)
	}
	text := ""
	if p.Floats {
		text = neverFreeze
	}
	if err := s.disk.Replace(marker, text); err != nil {
		return err
	}
	if s.has(filepath.Join(s.dir, lapsedDir, string(u))) {
		return ErrNoLease
	}
	return nil
}

// Forget is Forbid for a unit that has stopped and is gone.
func (s *Switch) Forget(u unit.Name) error {
	return errors.Join(s.bind(u, Permit{}), s.Forbid(u))
}

// IsGranted says whether a unit was last allowed with [ToVolumes].
func (s *Switch) IsGranted(u unit.Name) bool {
	return s.has(filepath.Join(s.dir, grantedDir, string(u)))
}

// HeldFor says whether a unit may run at this moment.
func (s *Switch) HeldFor(u unit.Name) bool {
	if s.IsGranted(u) {
		return Leases{s.disk, s.dir, s.Clock}.Holds(u) && !s.has(filepath.Join(s.dir, lapsedDir, string(u)))
	}
	return s.Held()
}

// endedFor says whether units with the binding of u were ended here since Settle.
func (s *Switch) endedFor(u unit.Name) bool {
	if s.IsGranted(u) {
		return s.has(s.path(grantedEnded))
	}
	return s.Ended()
}

// mayHaveStopped says that the fence may be why a unit does not run. The lock is held.
func (s *Switch) mayHaveStopped(u unit.Name) bool {
	noLease := s.term == 0 && !s.IsGranted(u)
	return noLease || !s.HeldFor(u) || s.endedFor(u)
}

// boundToMachine are the allowed units that end with the machine's lease.
func (s *Switch) boundToMachine() ([]unit.Name, error) {
	names, err := s.Allowed()
	return slices.DeleteFunc(names, s.IsGranted), err
}
