package volumes

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// A directory's record says whether the directory is empty, so that a drain need not stop a unit to find
// out. That is only a hint while the unit runs. The proof comes when the unit has left: it is then taken
// off the record of an empty directory, and its new machine waits for that.

// Directory is what a look at a path of the machine has shown.
type Directory struct {
	IsEmpty     bool // or missing
	IsOnNetwork bool
	Disk        uint64 // stands for its file system; 0: that keeps no data over a reboot
}

// An empty directory is looked at again after as long as its unit has run, within these limits.
const (
	inspectOften  = 2 * time.Second
	inspectSeldom = time.Minute
)

// noteDirectories notes the directories of a unit that has come to this machine. It doesn't wait for a
// start: that of a timer's service is systemd's own.
func (h *Hook) noteDirectories(u unit.Name, names []string) {
	for _, name := range names {
		if !unit.IsDirectory(name) {
			continue
		}
		// The look comes first: no report may call a directory local that is on a network file system.
		found, isKnown := h.lookAt(name)
		h.mu.Lock()
		h.noteLocked(u, []string{name}, time.Now())
		if isKnown {
			found.copyTo(h.known[name])
		}
		h.mu.Unlock()
	}
}

// lookAt looks at a directory, if the unit's file says where it is.
func (h *Hook) lookAt(name string) (_ Directory, isKnown bool) {
	if unit.IsUnresolved(name) {
		return Directory{}, true
	}
	return h.here.Inspect(name)
}

func (d Directory) copyTo(v *registry.Volume) {
	noteLook(v, !d.IsEmpty || d.IsOnNetwork, d.Disk)
	if !v.Missing {
		v.Empty = d.IsEmpty && !d.IsOnNetwork
		v.OnNetwork = d.IsOnNetwork
	}
}

// left notes that a unit is no longer on this machine.
func (h *Hook) left(u unit.Name) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if names := h.named[u]; names != nil {
		delete(h.named, u)
		h.inspectSoonLocked(names)
	}
}

// inspectSoonLocked schedules a look at those of some names that are directories.
func (h *Hook) inspectSoonLocked(names []string) {
	for _, name := range names {
		if unit.IsDirectory(name) {
			h.inspect[name] = time.Time{}
			h.signal()
		}
	}
}

// inspectDue looks at the directories that are due, and returns the time until the next one is.
func (h *Hook) inspectDue(ctx context.Context) time.Duration {
	var due []string
	h.mu.Lock()
	for name, at := range h.inspect {
		if h.hasAdopted && !at.After(time.Now()) { // before that, all units would seem to have left
			due = append(due, name)
		}
	}
	h.mu.Unlock()
	for _, name := range due {
		h.inspectOne(ctx, name)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	next := sizeSeldom
	for _, at := range h.inspect {
		next = min(next, time.Until(at))
	}
	return max(next, time.Second)
}

// inspectOne brings a directory's record up to date, or drops it if no data stays behind there.
func (h *Hook) inspectOne(ctx context.Context, name string) {
	h.mu.Lock()
	delete(h.inspect, name)
	users := h.usersLocked(name) // before the look: a unit that leaves later may write after it
	h.mu.Unlock()
	found, isKnown := h.lookAt(name)
	if isKnown && found.IsEmpty {
		users = append(users, h.assignedUsers(ctx, name, users)...)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	v := h.known[name]
	if v == nil {
		return
	}
	users = append(users, h.usersLocked(name)...)
	if isKnown {
		found.copyTo(v)
	}
	if isKnown && v.Empty {
		v.Units = slices.DeleteFunc(v.Units, func(u string) bool { return !slices.Contains(users, u) })
		if len(users) == 0 {
			delete(h.known, name)
			return
		}
	}
	// Files may come to an empty directory, and somebody may delete one that no unit uses.
	mayChange := !isKnown || v.Empty || len(users) == 0 && !v.OnNetwork
	if _, isDueAgain := h.inspect[name]; mayChange && !isDueAgain {
		pause := time.Since(time.UnixMilli(v.UsedUnixMs))
		h.inspect[name] = time.Now().Add(min(max(pause, inspectOften), inspectSeldom))
	}
}

// assignedUsers returns the users in a directory's record that may still be assigned to this machine,
// besides some known ones. After a boot they have not come back yet, and their disk may not be mounted.
func (h *Hook) assignedUsers(ctx context.Context, name string, known []string) []string {
	ctx, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	return slices.DeleteFunc(h.recordOf(name).GetUnits(), func(u string) bool {
		if slices.Contains(known, u) {
			return true
		}
		_, err := h.assignedHere(ctx, unit.Name(u))
		return errors.Is(err, errReassigned)
	})
}

// usersLocked returns the units on this machine that name a directory.
func (h *Hook) usersLocked(name string) (users []string) {
	for u, directories := range h.named {
		if slices.Contains(directories, name) {
			owner, _ := u.StandsInFor()
			users = append(users, string(owner))
		}
	}
	return users
}
