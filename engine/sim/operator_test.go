package sim

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// kinds are what units there are, by the first letters of their names.
var kinds = map[string]string{
	"web": "[Service]\nExecStart=/bin/serve\n",
	"job": "[Service]\nType=oneshot\nExecStart=/bin/work\n",
	"one": "[Service]\nExecStart=/bin/serve\n[X-Cluster]\nFencing=lease\n",

	floatingKind: floatingText,
	strictKind:   floatingText + "Fencing=lease\n",
	dataKind:     dataText,
	instanceKind: instanceText,
	firstKind:    firstText,
	networkKind:  "[Network]\nDriver=overlay\n",
	"me3":        memberText("3"),
	"me2":        memberText("2"),
}

// kindOf is what kind a unit is of.
func kindOf(u unit.Name) string { return string(u[:3]) }

// textFor is the text of a unit's kind. Where there are networks, a replicated unit is on one.
func (w *world) textFor(u unit.Name) string {
	l := w.ledgers[kindOf(u)]
	if l == nil {
		return kinds[kindOf(u)]
	}
	text := l.files()[u]
	if w.lans == nil {
		return text
	}
	n := networkOf(u)
	return fmt.Sprintf("[Unit]\nRequires=%s\nAfter=%[1]s\n", n.Service()) + strings.Replace(text, " -v ", " --network="+string(n)+" -v ", 1)
}

// commands are what operators do to existing units: each changes a record as wanted, and
// returns the text that comes with it, if any. text is the text for the unit's kind.
var commands = []struct {
	text string
	do   func(next *registry.Unit, text string) string
}{
	{"stop", func(next *registry.Unit, _ string) string { next.Target = registry.Target_INACTIVE; return "" }},
	{"start", func(next *registry.Unit, _ string) string { next.Target = registry.Target_LAUNCHED; return "" }},
	{"restart", func(next *registry.Unit, _ string) string {
		next.Target, next.RestartGeneration = registry.Target_LAUNCHED, next.Generation
		return ""
	}},
	{"destroy", func(next *registry.Unit, _ string) string { next.Target = registry.Target_GONE; return "" }},
	{"change", func(next *registry.Unit, text string) string { return fmt.Sprintf("# %d\n%s", next.Generation, text) }},
	{"break", func(next *registry.Unit, text string) string {
		return fmt.Sprintf("# %d, broken\n%s", next.Generation, text)
	}},
}

// command has an operator do something to one of the units.
func (w *world) command(r dice) {
	if len(w.names) > 0 {
		w.commandFor(pick(r, w.names...), r)
	}
}

// overtake sometimes has an operator change a unit while an engine's write of that unit's record
// is on its way. By chance alone, that happens in one of thousands of seeds.
func (w *world) overtake(q *question, takes time.Duration) {
	if !time.Now().Before(w.racesEnd) {
		return
	}
	for _, u := range w.names {
		r := w.dice("overtake " + string(u))
		if strings.Contains(q.text, " "+registry.UnitKey(u)) && r.sometimes(2) {
			w.after(min(takes/2, latency), func() { w.commandFor(u, r) })
		}
	}
}

// commandFor has an operator do something to a unit.
func (w *world) commandFor(u unit.Name, r dice) {
	now := w.unitNow(u)
	if now.File == "" || now.Target == registry.Target_GONE {
		w.submit(u)
		return
	}
	most := len(commands)
	if kindOf(u) == "job" {
		most = 4 // a job keeps its text
	} else if w.lans != nil {
		most = 5 // no broken texts: one that fails just before a restore stays failed
	}
	c := commands[r.IntN(most)]
	w.order(c.text, u, c.do)
}

// settings changes what an operator says of a machine.
func (w *world) settings(text string, m *machine, s *registry.Settings) {
	if m.unfit {
		s.MetadataRemoved = []string{tier}
	}
	m.lastSettings = s
	w.write(func() { w.say("operator: %s %s", text, m.name) }, func() []registry.Op {
		if m.lastSettings != s {
			return nil // a retry must not undo a later command
		}
		return []registry.Op{{Key: registry.SettingsKey(m.id), Value: registry.Encode(s)}}
	})
}

// move has an operator wish a unit onto another machine.
func (w *world) move(u unit.Name, m *machine) {
	w.write(func() { w.say("operator: move %s to %s", u, m.name) }, func() []registry.Op {
		next := proto.CloneOf(w.unitNow(u))
		if next.Target != registry.Target_LAUNCHED {
			return nil
		}
		next.Wish = &registry.Wish{Machine: string(m.id), Who: "operator"}
		return []registry.Op{{Key: registry.UnitKey(u), Value: registry.Encode(next)}}
	})
}

// write is an operator's: it takes until the registry has done it. Without ops it does
// nothing.
func (w *world) write(done func(), ops func() []registry.Op) {
	now := ops()
	if len(now) == 0 {
		return
	}
	switch _, err := w.commit(nil, now); {
	case errors.Is(err, registry.ErrNoAnswer), errors.Is(err, registry.ErrFull):
		w.after(time.Second, func() { w.write(done, ops) })
	case err != nil:
		panic(err)
	default:
		done()
	}
}

// order is an operator's command about a unit, as the API writes it.
func (w *world) order(text string, u unit.Name, change func(next *registry.Unit, text string) string) {
	var next *registry.Unit
	w.write(func() {
		w.book.orders[u] = next
		for _, m := range w.machines {
			if m.on && m.systemd.runs[u] != nil {
				m.systemd.runs[u].outlives = false
			}
		}
		w.say("operator: %s %s, generation %d", text, u, next.Generation)
	}, func() (ops []registry.Op) {
		now := w.unitNow(u)
		if known := now.File != "" && now.Target != registry.Target_GONE; !known && text != submit || w.isOperatedOn(u) {
			return nil // the API refuses
		}
		next = proto.CloneOf(now)
		next.Version, next.Generation = registry.RecordVersion, registry.NextGeneration(w.generationOf(u), &registry.Cluster{Epoch: uint64(w.restores) + 1})
		next.Wish, next.Rollout = nil, nil
		if file := change(next, w.textFor(u)); file != "" {
			h := unit.HashOf([]byte(file))
			registry.AddVersion(next, &registry.UnitVersion{File: string(h)})
			ops = append(ops, registry.Op{Key: registry.FileKey(h), Value: []byte(file)})
		}
		switch runs := now.Target == registry.Target_LAUNCHED && next.Target == registry.Target_LAUNCHED; {
		case runs && registry.UnderWay(now):
			next.Rollout = &registry.Rollout{Generation: next.Generation, Before: now.Rollout.Before}
		case runs && now.File != next.File:
			next.Rollout = &registry.Rollout{Generation: next.Generation, Before: registry.Present(now)}
		}
		return append(ops, registry.Op{Key: registry.UnitKey(u), Value: registry.Encode(next)})
	})
}

// unitNow is a unit's record; an empty one when there is none.
func (w *world) unitNow(u unit.Name) *registry.Unit {
	rec, err := registry.Decode[registry.Unit](w.latest[registry.UnitKey(u)])
	if err != nil {
		return &registry.Unit{}
	}
	return rec
}

// generationOf is the last generation of a unit that anything is known of, counted as
// the API does.
func (w *world) generationOf(u unit.Name) uint64 {
	last := w.unitNow(u).Generation
	for _, m := range w.machines {
		if a, err := registry.Decode[registry.Assignment](w.latest[registry.AssignmentKey(m.id, u)]); err == nil {
			last = max(last, a.Generation)
		}
		if o, err := registry.Decode[registry.Observed](w.latest[registry.ObservedKey(m.id, u)]); err == nil {
			last = max(last, o.Generation)
		}
	}
	return last
}

const submit = "submit and start"

// submit launches a unit that the registry doesn't have.
func (w *world) submit(u unit.Name) {
	w.order(submit, u, func(next *registry.Unit, text string) string {
		next.Target = registry.Target_LAUNCHED
		return text
	})
}
