package journal

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/policy/visibility"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// A journal knows units only by name. A name may have belonged to another set before, and may
// belong to a machine's own unit. So a deployer reads a unit's entries only on machines that have
// the cluster's file for it, and only from the time at which the unit was first submitted.

// checkForDeployer refuses the parts of a request that select entries other than by unit.
func checkForDeployer(r api.JournalRequest) error {
	if r.Control || len(r.Fields) > 0 {
		return api.Refused("journal: refused: a deployer reads the journals of its units, but not the cluster's events or matches of fields; use clusterctl journal UNIT")
	}
	return nil
}

// noteUnloaded says which units have no journal that a deployer can read.
func (q *journalQuery) noteUnloaded(p *status.Snapshot) {
	known, _, _ := q.units(p) // its error was reported before
	for _, u := range known {
		loaded := func(m registry.MachineID) bool { return visibility.Loaded(p.View, m, u.name) != "" }
		if !u.name.IsTemplate() && !slices.ContainsFunc(u.on, loaded) {
			q.note("%s is loaded on no machine, and a deployer reads a unit's journal only where it is loaded", u.name)
		}
	}
}

// ownEntries limits a machine's journal to what a deployer may read.
func (h handlers) ownEntries(p *status.Snapshot, m registry.MachineID, from source) source {
	return func(ctx context.Context, r api.JournalRequest, w io.Writer) error {
		r.Units = slices.DeleteFunc(slices.Clone(r.Units), func(name string) bool { return visibility.Loaded(p.View, m, unit.Name(name)) == "" })
		if len(r.Units) == 0 {
			return nil // without units, journalctl would print everything
		}
		if len(r.Show) > 0 {
			r.Show = slices.Concat(r.Show, unitFields())
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		owned := ownedSince{Env: h.Env}
		return copyEntries(ctx, from, r, func(e api.JournalEntry) {
			own := func(name string) bool { return slices.Contains(r.Units, name) && owned.at(unit.Name(name), e.Time) }
			if !slices.ContainsFunc(fieldsOf(e).units(), own) {
				return
			}
			if _, err := w.Write(append(e.JSON, '\n')); err != nil {
				cancel() // the reader left
			}
		})
	}
}

// ownedSince knows since when a deployer has its units. It follows the registry, because a unit
// may be destroyed and its name taken by another set while its journal is followed.
type ownedSince struct {
	*control.Env
	revision registry.Revision
	since    map[unit.Name]time.Time // zero: the unit is not the deployer's
}

func (o *ownedSince) at(name unit.Name, t time.Time) bool {
	if now := o.Cache.Revision(); now != o.revision || o.since == nil {
		o.revision, o.since = now, map[unit.Name]time.Time{}
	}
	since, known := o.since[name]
	if !known {
		since = registry.FirstSubmitted(registry.Lookup[registry.Unit](o.Cached().View, registry.UnitKey(name)))
		o.since[name] = since
	}
	return !since.IsZero() && !t.Before(since)
}

// unitFields are those by which journalctl --unit finds a unit's entries.
func unitFields() []string {
	return []string{"_SYSTEMD_UNIT", "UNIT", "OBJECT_SYSTEMD_UNIT", "COREDUMP_UNIT"}
}

// fields are those of an entry, in journalctl's JSON form.
type fields map[string]json.RawMessage

func fieldsOf(e api.JournalEntry) (f fields) {
	_ = json.Unmarshal(e.JSON, &f) // it was read before
	return f
}

// text is a field's value. journalctl writes one that is not printable as a list of bytes.
func (f fields) text(key string) string {
	var text string
	if json.Unmarshal(f[key], &text) == nil {
		return text
	}
	var raw []byte
	_ = json.Unmarshal(f[key], &raw) // it stays empty if the field is missing or repeated
	return string(raw)
}

func (f fields) units() (names []string) {
	for _, key := range unitFields() {
		name, _ := unit.Name(f.text(key)).StandsInFor()
		names = append(names, string(name))
	}
	return names
}

// Tail writes the last lines of a unit's journal on one machine, as a deployer may read them.
type Tail func(ctx context.Context, p *status.Snapshot, m registry.MachineID, name unit.Name, o api.JournalOptions, w io.Writer) error

// NewTail returns the Tail of a deployer's Env.
func NewTail(e *control.Env, remote *control.Remote, reader Reader) Tail {
	return handlers{Env: e, Remote: remote, reader: reader}.tail
}

// tail formats the entries itself: journalctl's text can't be filtered.
func (h handlers) tail(ctx context.Context, p *status.Snapshot, m registry.MachineID, name unit.Name, o api.JournalOptions, w io.Writer) error {
	if !slices.Contains([]string{"", "short", "cat", "json"}, o.Output) {
		return api.BadRequest("journal of %s: output=%s is not available to a deployer; use short, cat or json", name, o.Output)
	}
	r := api.JournalRequest{Units: []string{string(name)}, Lines: o.Lines, Since: o.Since, Follow: o.Follow}
	err := copyEntries(ctx, h.journalOf(p, m), r, func(e api.JournalEntry) {
		switch f := fieldsOf(e); o.Output {
		case "json":
			fmt.Fprintf(w, "%s\n", e.JSON)
		case "cat":
			fmt.Fprintln(w, f.text("MESSAGE"))
		default:
			fmt.Fprintf(w, "%s %s %s[%s]: %s\n", e.Time.Format("Jan 02 15:04:05"), f.text("_HOSTNAME"),
				cmp.Or(f.text("SYSLOG_IDENTIFIER"), f.text("_COMM")), f.text("_PID"), strings.TrimSuffix(f.text("MESSAGE"), "\n"))
		}
	})
	return control.MachineError(p, m, err)
}
