package agent

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// plan gathers what Plan needs to know of a unit, and returns its task; nil when there is
// nothing to do, or something is missing. Nothing is begun before everything is available.
func (a *Agent) plan(ctx context.Context, u unit.Name, m *managed) *task {
	if m.want == nil || m.gone {
		return nil
	}
	want, known := a.wantedNow(u, m)
	if !known || a.frozen != "" {
		return nil
	}
	err := a.reconcileRestored(u, m, want)
	if err == nil {
		err = a.ledger.adopt(u, want)
	}
	if err == nil {
		err = a.ledger.notePooled(u, want)
	}
	if err != nil {
		m.failed(err)
		a.retryLater(ctx, u, m)
		return nil
	}
	has := a.observed(u, m)
	if want.Target == registry.Target_GONE {
		has.Worked = a.noteWorked(u, m)
		if has.OnEvent && (relatives{a}).awaitsItsTimer(u) {
			a.retryLater(ctx, u, m)
			return nil
		}
	}
	// A plan without needs shows whether a file must be fetched and read at all.
	draft := planUnit(u, want, has, Needs{})
	target, needs := describe(u, want), Needs{}
	if len(draft) > 0 {
		if target, needs, err = a.needs(ctx, u, m, has, draft); err != nil {
			if !errors.Is(err, errFetching) {
				m.failed(err)
			}
			return nil
		}
	} else if has.Secrets == want.Secrets { // otherwise it was never given what is wanted
		needs.Hooks = a.hooks.Repairs(target).Steps
	}
	steps := Plan(Wanted{Units: map[unit.Name]Desired{u: want}, Needs: map[unit.Name]Needs{u: needs}}, map[unit.Name]Observed{u: has})
	if len(steps) == 0 {
		return nil
	}
	return &task{unit: target, steps: steps, relations: relationsIn(u, target.File)}
}

var errFetching = errors.New("its file is being fetched")

// needs returns a unit as it will be after the steps of a draft, and what it needs for them.
func (a *Agent) needs(ctx context.Context, u unit.Name, m *managed, has Observed, draft []Action) (hook.Unit, Needs, error) {
	writes := indexOf(draft, Write) >= 0
	target, err := a.target(u, m, writes)
	if err != nil {
		return target, Needs{}, err
	}
	hooks := a.hooks.Needs(target)
	permit := permitOf(target)
	if bound := fence.BindingIn(m.state.DropIn); !writes && bound != fence.Unbound {
		permit.Binding = bound
	}
	n := Needs{Hooks: hooks.Steps, Fenced: permit, Service: a.timers.serviceToStop(u, m)}
	n.SocketService = relatives{a}.serviceOfSocket(u, target.File)
	n.IsJob = target.File != nil && target.File.IsJob()
	n.Runs = runFinder{a}.endangeredBy(u, draft, n)
	if Fresh(*m.want, has) {
		n.Schedule = a.timers.planStart(u, *m.want, target.File)
	}
	if writes {
		install := target.File.Install(u) // the rest of that section is inert in a cluster
		n.Source, n.File, n.WantedBy, n.RequiredBy = target.Source, target.Text, install.WantedBy, install.RequiredBy
		var notes []string
		n.DropIn, notes = a.dropIn(target, withStartTimeout(target, hooks.DropIn), m.placed, n.Schedule)
		for _, note := range notes {
			a.Log.Warn("unit changed by its drop-in", "unit", u, "note", note)
		}
	}
	if indexOf(draft, Start, Restart) >= 0 && target.File != nil {
		err = a.hooks.Notify(ctx, hook.Planned, target)
	}
	return target, n, err
}

// target loads the file that is to be written or, if none is, the one on the machine.
func (a *Agent) target(u unit.Name, m *managed, writes bool) (hook.Unit, error) {
	if !writes {
		target, _ := load(u, *m.want, m.source) // a unit whose file can't be read can still be stopped
		return target, nil
	}
	if m.state.Taken != "" { // what runs goes on
		return hook.Unit{}, fmt.Errorf("write %s: the machine has a unit of that name, %s; rename one of them", u, m.state.Taken)
	}
	src, err := a.files.wanted(m)
	if src == nil {
		return hook.Unit{}, cmp.Or(err, errFetching)
	}
	return load(u, *m.want, src)
}

// recorded is the part of Observed that takes no rendering of files, which is enough for a report.
// ours says that the ledger has the entry e.
func (m *managed) recorded(e entry, ours, canFence bool) Observed {
	o := Observed{
		File: m.hash, Ours: ours, Taken: m.state.Taken,
		Loaded: m.state.Loaded(), Active: m.state.Active,
		Done: e.Done, Outlived: e.Outlived, Restarted: e.Restarted, Begun: e.Begun, Again: e.Again, Secrets: e.Secrets,
		Restart: m.restart, Killed: e.Killed, AwaitsRestart: m.state.Sub == "auto-restart",
		WasLoaded: e.OnlyLoaded, Cut: e.Cut,
	}
	if e.Asked != nil && !e.Asked.Restart {
		o.Asked = e.Asked.Generation
	}
	bound := fence.BindingIn(m.state.DropIn)
	o.Granted = bound == fence.ToVolumes
	if m.want != nil && m.want.Fenced && canFence {
		o.Unfenced = bound == fence.Unbound
	}
	if e.Cut && e.Outlived && o.Again == "" {
		o.Again = "it was stopped for a change that was lost with the cluster store"
	}
	return o
}

// observed is what this machine has of a unit.
func (a *Agent) observed(u unit.Name, m *managed) Observed {
	e, ours := a.ledger.get(u)
	o := m.recorded(e, ours, a.Fence != nil)
	o.Wakes = wakers{a}.wakes(u)
	isOrdered := m.want != nil && (Fresh(*m.want, o) || m.want.Target == registry.Target_GONE)
	if isOrdered && m.state.File != nil {
		o.Starters, o.Socket = relatives{a}.startersOf(u)
		o.Pulled = o.Pulled || len(e.Dependents) > 0
		o.Job = m.want.Target == registry.Target_LOADED && runFinder{a}.isJob(u)
	}
	if m.want == nil || m.want.File != o.File {
		return o
	}
	if !Fresh(*m.want, o) && !m.restart && !hasStateVolume(m.want.Pooled) {
		return o
	}
	l, err := load(u, *m.want, m.source)
	if err != nil {
		return o
	}
	o.SameOwnSecrets = o.Secrets != m.want.Secrets && unit.SameOwnSecrets(l.File, u, o.Secrets.ByName(), m.want.Secrets.ByName())
	hooks := a.hooks.Needs(l)
	timer := a.timers.planStart(u, *m.want, l.File)
	dropIn, _ := a.dropIn(l, withStartTimeout(l, hooks.DropIn), m.placed, timer)
	reloads := hooks.Reloads && m.want.Reload == m.want.Generation
	if reloads && m.want.Images != "" && !bytes.Equal(l.Text, m.state.File) {
		// Its image was not known yet when it started. For a reload that is as good.
		if unpinned, err := load(u, Desired{}, m.source); err == nil {
			l = unpinned
		}
	}
	o.StopsFirst = hooks.StopsFirst
	o.Unfenced = o.Unfenced || !bytes.Contains(m.state.DropIn, hooks.Essential)
	o.Reloads = hooks.Reloads
	o.StaleDropIn = !bytes.Equal(dropIn, m.state.DropIn) || !bytes.Equal(l.Text, m.state.File)
	if m.want.Target == registry.Target_LOADED && m.want.Images != "" && !bytes.Equal(l.Text, m.state.File) {
		unpinned, err := load(u, Desired{}, m.source) // a unit that has found these digests itself stays as it is
		o.OtherImages = err != nil || !bytes.Equal(unpinned.Text, m.state.File) || !maps.Equal(e.Images, l.Digests)
	}
	return o
}

// hasStateVolume says that one of a unit's pooled volumes stands for a StateDirectory=. Another unit's
// Copies= can bring that about, without a new generation of this one.
func hasStateVolume(pooled string) bool {
	for volume := range strings.FieldsSeq(pooled) {
		if _, isState := unit.StateDirectoryOf(volume); isState {
			return true
		}
	}
	return false
}

// describe is a unit as hooks see it, without its file.
func describe(u unit.Name, want Desired) hook.Unit {
	return hook.Unit{
		Name: u, Hash: want.File, Secrets: want.Secrets, Pooled: strings.Fields(want.Pooled),
		Carries: want.Carries, ClosesPorts: want.ClosesPorts, GuardedPorts: want.GuardedPorts,
		Fenced: want.Fenced, Held: want.Held, StopSnapshot: want.StopSnapshot,
	}
}

// load is describe with a file of the cluster, which is rendered if need be.
func load(u unit.Name, want Desired, src []byte) (hook.Unit, error) {
	h := describe(u, want)
	h.KeptHostName = want.KeptHostName
	h.Recreate = want.Recreate
	h.VolumeSeries = want.VolumeSeries
	h.Source, h.Digests = src, digests(want.Images)
	l, err := container.LoadPinned(u, src, h.Digests)
	if err == nil {
		h.Loaded = *l
	}
	return h, err
}

// sourceOf returns the cluster's file from which text, a file in the
// unit directory, was made.
func sourceOf(text []byte) []byte {
	if src, ok := container.Source(text); ok {
		return src
	}
	return text
}

// digestList writes digests by the names of their images in one text, which can be
// compared; digests reads it.
func digestList(images map[string]string) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(images)) {
		b.WriteString(name + " " + images[name] + "\n")
	}
	return b.String()
}

func digests(list string) map[string]string {
	if list == "" {
		return nil
	}
	images := map[string]string{}
	for line := range strings.Lines(list) {
		name, digest, _ := strings.Cut(strings.TrimSpace(line), " ")
		images[name] = digest
	}
	return images
}
