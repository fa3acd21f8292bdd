package journal

import (
	"bytes"
	"context"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
)

// Copies has the last lines that this machine keeps for others.
type Copies interface {
	Keep(from monitorcalls.StoredJournal, batch map[monitorcalls.JournalStream][]string) (monitorcalls.JournalReceipt,
		error)
	List() ([]monitorcalls.StoredJournal, error)
	// Lines returns a stream's entries, the newest first.
	Lines(m registry.MachineID, stream monitorcalls.JournalStream) ([][]byte, error)
}

const (
	// logHostsNamed is how many machines a sender may try. A reader asks logHostsAsked, because
	// machines may have joined or returned since.
	logHostsNamed, logHostsAsked = 4, 16
	// ringMax bounds the search for log hosts when most machines are dead.
	ringMax = 200
	// copiedBytesMax limits the memory for one answer from a copy.
	copiedBytesMax = 96 << 20
)

// CopyRoutes are the calls between machines for copies of journals. copies is nil if this machine
// keeps none. Only control machines may see the lines of others.
func CopyRoutes(e *control.Env, copies Copies) []handler.Route {
	k := logHost{copies}
	return []handler.Route{
		handler.JSON(monitorcalls.LogHostsCall, func(r *handler.Request, _ api.None) (*monitorcalls.LogHosts, error) {
			return logHostsOf(e.Cached(), registry.MachineID(r.Caller.ID.Name)), nil
		}),
		handler.JSON(monitorcalls.KeepJournalCall, k.keep),
		handler.JSON(monitorcalls.ListJournalsCall, func(*handler.Request, api.None) (*monitorcalls.StoredJournals, error) {
			list, err := k.list()
			return &list, err
		}),
		handler.Stream(monitorcalls.ReadJournalCall, func(r *handler.Request, request api.JournalRequest) error {
			return r.Stream(func(_ context.Context, out io.Writer) (int, error) {
				return 0, k.read(registry.MachineID(r.PathValue("machine")), request, out)
			})
		}),
	}
}

// logHostsOf returns the machines that may keep m's copy: those that follow it in the order of ids,
// so that the copies are spread. Only control machines keep any: root on an ordinary one could read
// the lines of others, and alter the audit log.
func logHostsOf(p *status.Snapshot, m registry.MachineID) *monitorcalls.LogHosts {
	order := following(p.View, registry.MembersPrefix, m)
	if len(order) == 0 { // with an external etcd, control machines are no members
		order = following(p.View, registry.MachinesPrefix, m)
	}
	named := []monitorcalls.LogHost{}
	for _, k := range order {
		info := p.Machine(k)
		if info.Reachable() && info.Record.GetGate() != "" {
			named = append(named, monitorcalls.LogHost{Machine: k, API: info.Record.GetApi()})
		}
		if len(named) == logHostsNamed {
			break
		}
	}
	return &monitorcalls.LogHosts{LogHosts: named}
}

// following returns the machines with a record under prefix, in a ring that begins after m.
func following(view registry.View, prefix string, m registry.MachineID) (ring []registry.MachineID) {
	own := prefix + string(m)
	for _, span := range []registry.Range{{From: own + "\x00", To: registry.Prefix(prefix).To}, {From: prefix, To: own}} {
		for rec := range view.Range(span) {
			if len(ring) == ringMax {
				return ring
			}
			ring = append(ring, registry.MachineID(strings.TrimPrefix(rec.Key, prefix)))
		}
	}
	return ring
}

// logHost answers from this machine's copies.
type logHost struct{ copies Copies }

func (k logHost) keep(r *handler.Request, batch monitorcalls.JournalBatch) (*monitorcalls.JournalReceipt, error) {
	if k.copies == nil {
		return nil, control.RunsNothing()
	}
	from := monitorcalls.StoredJournal{Machine: registry.MachineID(r.Caller.ID.Name), Hostname: batch.Hostname, Control: r.Caller.ID.Role == pki.Control}
	receipt, err := k.copies.Keep(from, batch.Entries)
	return &receipt, err
}

func (k logHost) list() (monitorcalls.StoredJournals, error) {
	if k.copies == nil {
		return monitorcalls.StoredJournals{}, control.RunsNothing()
	}
	all, err := k.copies.List()
	return monitorcalls.StoredJournals{Copies: all}, err
}

// read writes what m's own journal would answer, as far as the copy has it.
func (k logHost) read(m registry.MachineID, r api.JournalRequest, w io.Writer) error {
	if k.copies == nil {
		return control.RunsNothing()
	}
	matches, err := copyMatcher(r)
	if err != nil {
		return err
	}
	streams := r.Units
	if slices.Contains(streams, string(monitorcalls.DaemonStream)) {
		streams = slices.Concat([]string{string(monitorcalls.AuditStream), string(monitorcalls.EventStream)}, streams)
	}
	var all collection
	for _, stream := range streams {
		lines, err := k.copies.Lines(m, monitorcalls.JournalStream(stream))
		if err != nil {
			return err
		}
		for _, e := range slices.Backward(firstMatches(lines, r, matches)) {
			if err := all.add(e); err != nil {
				return err
			}
		}
	}
	return writeLast(w, all.entries, r)
}

// copyMatcher is matcher for entries that journalctl has not selected before.
func copyMatcher(r api.JournalRequest) (func(api.JournalEntry) bool, error) {
	since, sinceOK := monitorcalls.ParseTime(r.Since)
	if _, untilOK := monitorcalls.ParseTime(r.Until); !sinceOK || !untilOK {
		return nil, api.Conflict("a copy takes times only as @SECONDS")
	}
	if r.Boot != "" {
		return nil, api.Conflict("a copy can't tell one boot from another; leave out --boot")
	}
	matches, err := matcher(r)
	return func(e api.JournalEntry) bool { return !e.Time.Before(since) && matches(e) }, err
}

// firstMatches returns as many matching entries as r asks for.
func firstMatches(lines [][]byte, r api.JournalRequest, matches func(api.JournalEntry) bool) (found []api.JournalEntry) {
	for _, line := range lines {
		if len(found) == r.Lines {
			break
		}
		// Few of the events are about one unit, and parsing them all would delay its status.
		mayHave := func(_, value string) bool { return bytes.Contains(line, []byte(value)) || mayBeEscaped(value) }
		if !matchesFields(r.Fields, mayHave) {
			continue
		}
		if e, err := api.ParseJournalEntry(bytes.Clone(line)); err == nil && e.Note == "" && matches(e) {
			found = append(found, e)
		}
	}
	return found
}

func mayBeEscaped(value string) bool {
	return strings.ContainsFunc(value, func(c rune) bool { return !strconv.IsPrint(c) || strings.ContainsRune(`"\<>&`, c) })
}

// collection has entries of one machine, each once.
type collection struct {
	entries []api.JournalEntry
	cursors map[string]bool
	bytes   int
}

func (c *collection) add(e api.JournalEntry) error {
	if c.cursors == nil {
		c.cursors = map[string]bool{}
	}
	if !c.cursors[e.Cursor] {
		c.entries, c.cursors[e.Cursor], c.bytes = append(c.entries, e), true, c.bytes+len(e.JSON)
	}
	if c.bytes > copiedBytesMax {
		return api.Conflict("more than %d MiB match; ask for fewer units or lines", copiedBytesMax>>20)
	}
	return nil
}
