package agent

import (
	"context"
	"fmt"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Manager is what the agent needs of a service manager and its unit files.
type Manager interface {
	// Observe returns the state of the named units, and from then on Watch reports on
	// them. The result has an entry for each.
	Observe(ctx context.Context, units []unit.Name) (map[unit.Name]State, error)
	// Forget undoes Observe, and returns at once.
	Forget(unit.Name)
	// Do carries out one step and returns once it is done. Several may be under
	// way at once, one for each unit. A *Failure in the error's chain is the
	// unit's own: trying again would not help. An *Unfit comes from
	// Verify, a *Missing from a start.
	Do(ctx context.Context, step Request) error
	// Watch calls changed for each unit whose Status may have changed, until ctx
	// ends. It makes up for what was missed while the manager did not answer.
	Watch(ctx context.Context, changed func(unit.Name, Status)) error
}

// Request is a step for the Manager, with the calls by which it tells of the step's progress
// before Do returns. Each may be nil.
type Request struct {
	Action
	// Begun is called once the service manager has accepted a Start or Restart.
	Begun func()
	// Dependents is called by a Stop or Restart with the running units that stop with the unit:
	// those that require it, or are part of it. Nothing was stopped yet, and nothing is after an error.
	Dependents func([]unit.Name) error
	// Withdraw is called in the same way before Dependents, and may take seconds. Units can start
	// meanwhile, so Dependents gets a new list.
	Withdraw func([]unit.Name) error
	// Interrupts is called with true by a Stop that finds the unit running or about to, before
	// it stops it; and afterwards with false if that run had ended by itself after all.
	Interrupts func(bool)
	// Ended is called by a Stop when the unit's last start, whose result nobody awaited, had
	// ended well before it: a job had done its work.
	Ended func()
}

// Failure says that the service manager did what it was asked and the unit
// failed.
type Failure struct {
	Unit unit.Name
	Why  string // in words, such as "exit-code 3"
	// Overtaken says that another request has canceled the start, so the unit is not at fault.
	Overtaken bool
}

func (f *Failure) reason() registry.Reason {
	if f.Overtaken {
		return registry.Reason{Kind: registry.KindOvertaken, Text: f.Why}
	}
	return registry.FailureReason(f.Why)
}

func (f *Failure) Error() string { return fmt.Sprintf("%s failed: %s", f.Unit, f.Why) }

// Unfit says that this machine's systemd would refuse or ignore something in a
// unit's file.
type Unfit struct {
	Why string // such as "runs systemd 249: web.service:12: Unknown key ..."
}

func (u *Unfit) Error() string { return registry.RefusalReason(registry.RuleUnfit, u.Why) }

// Missing says that a unit can't start because this machine doesn't have another one
// that it requires. That may be on its way.
type Missing struct{ Unit unit.Name }

func (m *Missing) Error() string { return registry.RefusalReason(registry.RuleMissing, string(m.Unit)) }

// State is a unit's state on this machine.
type State struct {
	Status
	// File and DropIn are what is in the cluster's unit directory under the
	// unit's name, nil when there is nothing.
	File, DropIn []byte
	// Taken is the path of another file by which the machine has this name.
	Taken string
}

// Status is a unit's state in the service manager, in systemd's own words. All
// fields are empty while the unit is not in memory.
type Status struct {
	Load, Active, Sub string
	MainPID           uint32
	MainStart         time.Time
	Result            string
	ExitStatus        int32
	Since             time.Time // of the last change of Active
	Restarts          uint32    // how often it was started again by itself since its last start
	Frozen            bool      // by systemctl freeze
	// For a timer, when it last elapsed, and when it does next.
	LastTrigger, NextTrigger time.Time
	// OOMKills is how many of its processes the kernel has killed for lack of memory since its
	// file was written, the latest at LastOOM. OutOfMemory says that this ended its last run.
	OOMKills    uint32
	LastOOM     time.Time
	OutOfMemory bool
	// PreviousResult is the Result of the last run after which it was restarted; empty: not known.
	PreviousResult string
	// OutputBlocked says that its container waits, because its output can't be written.
	OutputBlocked bool
}

// Loaded says whether the service manager has the unit in memory.
func (s Status) Loaded() bool { return s.Active != "" }

func (s Status) up() bool { return s.Active == "active" || s.Active == "activating" }
