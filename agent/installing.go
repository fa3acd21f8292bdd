package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Units that start each other arrive together, but each is installed at its own pace: one has to fetch a program,
// its secrets or its data. systemd would refuse a start that needs such a unit, or silently go on without one
// that is only wanted. So a start waits for them. Each unit is installed before it waits, so they can't
// wait for each other.

// The pause between two looks at those units begins at installPollFirst. A wait is reported once the pause
// has grown to installPollMax.
const (
	installPollFirst = 5 * time.Millisecond
	installPollMax   = 250 * time.Millisecond
)

// installs reports whether a step has to be done before systemd may start its unit for another one.
func installs(s Action) bool {
	return s.Verb == Write || s.Verb == Check || s.Verb == RunHook && s.Hook.When == hook.AnyChange
}

// isInstalling reports whether a unit is new on this machine, not complete yet, and has not failed.
func (a relatives) isInstalling(u unit.Name) bool {
	m := a.units[u]
	if m == nil || m.want == nil || m.reason.Kind == registry.KindFailure {
		return false
	}
	// One that runs already waits before its own files are written, so waiting for it might never end.
	isReplaced := m.task != nil && m.task.starts() && running(m.state.Active)
	if isReplaced || m.task != nil && m.task.installed.Load() {
		return false
	}
	e, ours := a.ledger.get(u)
	isWanted := m.want.launches() || m.want.Target == registry.Target_LOADED
	isTaken := TakenBy(*m.want, m.recorded(e, ours, false), u, a.UnitDir) != ""
	return isWanted && e.Done == 0 && e.Begun == 0 && !isTaken
}

// awaitedBy returns a unit that the start of u has to wait for; empty: there is none. own is from the file
// with which u starts. A wanted unit that is launched starts by itself, and so is not waited for.
func (a relatives) awaitedBy(u unit.Name, own *relations) unit.Name {
	for _, name := range slices.Concat(own.requires, own.wants, []unit.Name{own.activates}) {
		isOnlyWanted := name != own.activates && !slices.Contains(own.requires, name)
		if name == u || !a.isInstalling(name) {
			continue
		}
		if !isOnlyWanted || !a.units[name].want.launches() {
			return name
		}
	}
	for name, m := range a.units {
		if m.task == nil || name == u {
			continue
		}
		other := m.task.relations
		if other.activates == u && indexOf(m.task.steps, StopService) >= 0 { // or u would run without its sockets
			return name
		}
		isPulledIn := slices.Contains(other.requiredBy, u) || slices.Contains(other.wantedBy, u) && !m.want.launches()
		if isPulledIn && a.isInstalling(name) {
			return name
		}
	}
	return ""
}

// await returns when nothing that a task's unit starts with is still being installed. It is not for the loop.
func (a relatives) await(ctx context.Context, t *task) error {
	u := t.unit.Name
	var shown unit.Name
	for pause := installPollFirst; ; pause = min(2*pause, installPollMax) {
		var awaited unit.Name
		if !a.call(ctx, func() { awaited = a.awaitedBy(u, t.relations) }) {
			return ctx.Err()
		}
		if pause == installPollMax && awaited != shown {
			shown = awaited
			hookAgent{a.Agent}.ShowProgress(ctx, u, installReason(awaited))
		}
		if awaited == "" {
			return nil
		}
		if !backoff.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}

func installReason(awaited unit.Name) registry.Reason {
	if awaited == "" {
		return registry.Reason{}
	}
	return registry.Reason{Kind: registry.KindWait, Text: "waits until " + string(awaited) + " is installed"}
}

// explainMissing turns the error of a start that lacks another unit into a wait, or into that unit's own
// failure. At the first try, the other unit's assignment may still be on its way.
func (a relatives) explainMissing(m *managed, err error) error {
	missing, isMissing := errors.AsType[*Missing](err)
	if !isMissing {
		return err
	}
	if other := a.units[missing.Unit]; other != nil && other.reason.Kind == registry.KindFailure {
		if _, _, isRefusal := registry.CutRefusal(other.reason.Text); !isRefusal { // or both go elsewhere
			return fmt.Errorf("it needs %s, which could not be installed: %s", missing.Unit, other.reason.Text)
		}
	}
	if m.retry == 0 || a.isInstalling(missing.Unit) {
		return fmt.Errorf("%w to install %s", hook.ErrDelayed, missing.Unit)
	}
	return err
}
