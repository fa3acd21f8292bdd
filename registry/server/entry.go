package server

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// headerFor says for whom a machine passes a call on.
const headerFor = "Clusterd-For"

// entry is what the journal is told of a call that changes something: who did what to
// what, from where and why.
type entry struct {
	why     string
	changes [][]any // each a list of names and values, as slog takes them
	nothing bool    // it changed nothing after all, or everything is already logged
	write   func()  // writes to the journal
}

type entryKey struct{}

func entryOf(ctx context.Context) *entry {
	if e, ok := ctx.Value(entryKey{}).(*entry); ok {
		return e
	}
	return &entry{} // a call that changes nothing, or the server's own action
}

// tell says what a call has changed, in names and values. It may be called for several
// changes, and also if the rest of the call fails later.
func tell(ctx context.Context, about ...any) {
	e := entryOf(ctx)
	e.changes = append(e.changes, about)
}

// tellNothing says that a call has changed nothing after all.
func tellNothing(ctx context.Context) { entryOf(ctx).nothing = true }

// tellNow writes to the journal before the call ends, for a call that may take hours.
func tellNow(ctx context.Context, about ...any) {
	e := entryOf(ctx)
	if e.changes = append(e.changes, about); e.write != nil {
		e.write()
	}
	e.nothing = true
}

// because says why a call is made, where that isn't in its header.
func because(ctx context.Context, why string) {
	if why != "" {
		entryOf(ctx).why = why[:min(len(why), api.ReasonMax)]
	}
}

// telling answers a call, and logs it to the journal if a person has changed something with
// it. A call from another control machine is not logged: that machine has already logged it
// for the person.
func (s *Server) telling(route route, who Caller, r *http.Request, do func(*http.Request) error) error {
	if route.does == "" || !who.ID.Role.IsPerson() {
		return do(r)
	}
	e := &entry{why: api.ReasonOf(r.Header)}
	e.write = func() { s.write(route.does, who, r.Header.Get(headerFor), e) }
	err := do(r.WithContext(context.WithValue(r.Context(), entryKey{}, e)))
	if !e.nothing && (err == nil || len(e.changes) > 0) {
		e.write()
	}
	return err
}

// write puts a call's entries into the journal, with a field for each thing they say.
// EVENT=change finds them all.
func (s *Server) write(does string, who Caller, behalf string, e *entry) {
	by := []any{"who", who.ID.Name, "role", who.ID.Role, "from", who.From}
	if who.Local {
		by = append(by, "uid", who.UID)
	}
	if behalf != "" && !who.Local {
		by = append(by, "for", behalf)
	}
	if e.why != "" {
		by = append(by, "why", e.why)
	}
	by = append(by, registry.EventKey, registry.EventChange)
	if len(e.changes) == 0 {
		e.changes = [][]any{nil}
	}
	for _, about := range e.changes {
		s.Log.Info(does, append(about[:len(about):len(about)], by...)...)
	}
}

// unitsTold is how many units of one call get an entry each. The others share entries,
// because journald drops messages that come in large numbers.
const (
	unitsTold   = 100
	unitsShared = 500
)

// tellUnits writes an entry for each unit that was changed, with what was asked for.
func tellUnits(ctx context.Context, changes []api.Change) {
	own := changes[:min(len(changes), unitsTold)]
	for _, c := range own {
		about := []any{"unit", c.Name}
		if c.Target != "" {
			about = append(about, "target", c.Target)
		}
		if c.Restart {
			about = append(about, "restart", true)
		}
		if c.File != "" {
			about = append(about, "file", c.File)
		}
		if c.Version != 0 {
			about = append(about, "version", c.Version)
		}
		tell(ctx, about...)
	}
	for some := range slices.Chunk(changes[len(own):], unitsShared) {
		names := make([]string, len(some))
		for i, c := range some {
			names[i] = string(c.Name)
		}
		tell(ctx, "units", strings.Join(names, " "))
	}
}
