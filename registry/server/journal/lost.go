package journal

import (
	"cmp"
	"context"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// listTimeout is how long a log host may take to list its copies.
const listTimeout = 3 * time.Second

// foundCopy is the copy of a machine's journal, with the machines that have some of it.
type foundCopy struct {
	monitorcalls.StoredJournal
	logHosts []registry.MachineID
}

// openAll opens the journals of places. For a machine that is dead, removed or does not answer,
// it opens the copy, and tells the reader. The caller closes the journals.
func (q *journalQuery) openAll(ctx context.Context, p *status.Snapshot, places map[registry.MachineID][]string) (all []*journal) {
	opened := map[registry.MachineID]*journal{}
	for m, units := range places {
		if p.Machine(m).State != api.StateDead || len(q.Machines) > 0 {
			opened[m] = open(ctx, m, q.journalOf(p, m), q.existingOn(m, units), partMin+2*q.Lines/len(places), q.timeout())
		}
	}
	answers := map[registry.MachineID]bool{}
	for m := range places {
		answers[m] = opened[m] != nil && opened[m].answers()
	}
	for m, copied := range q.openCopies(ctx, p, places, answers) {
		if failed := opened[m]; failed != nil {
			failed.close()
			if api.ExitCode(failed.err) != api.ExitNoAnswer {
				q.note("machine %s: %v", q.hostname(m), failed.err)
			}
		}
		opened[m] = copied
	}
	var dead []string
	for _, m := range slices.Sorted(maps.Keys(places)) {
		if opened[m] == nil {
			dead, q.reported[m] = append(dead, q.hostname(m)), true
		}
	}
	if len(dead) > 0 {
		q.note("the lines of dead machines are missing: %s", strings.Join(dead, ", "))
	}
	for _, m := range slices.Sorted(maps.Keys(opened)) {
		all = append(all, opened[m])
	}
	return all
}

// answers waits for the first entry, and reports whether the machine has answered, if only that
// the request is wrong.
func (j *journal) answers() bool {
	j.peek()
	return !j.failed() || api.ExitCode(j.err) == api.ExitUsage
}

// existingOn returns the request for the entries that a machine has now.
func (q *journalQuery) existingOn(m registry.MachineID, units []string) api.JournalRequest {
	r := q.on(m, units)
	r.Reverse = q.Lines >= 0 // read no more from each machine than is shown
	if q.Lines == 0 {
		r.Lines = 1 // only to learn where to resume
	}
	return r
}

// openCopies opens the copies that can be read. answers has each machine of places.
func (q *journalQuery) openCopies(ctx context.Context, p *status.Snapshot, places map[registry.MachineID][]string, answers map[registry.MachineID]bool) map[registry.MachineID]*journal {
	found := q.findCopies(ctx, p, answers)
	opened := map[registry.MachineID]*journal{}
	q.copied = map[registry.MachineID]source{}
	for m, c := range found {
		q.copied[m] = q.permitted(p, m, q.copyOf(p, c))
		r := q.existingOn(m, q.unitsOn(places, m))
		opened[m] = open(ctx, m, q.copied[m], r, r.Lines, q.timeout())
	}
	var names []string
	for _, m := range slices.Sorted(maps.Keys(found)) {
		name, j := cmp.Or(p.Machine(m).Record.GetHostname(), found[m].Hostname, m.Short()), opened[m]
		_, hasEntries := j.peek()
		_, asked := places[m]
		if j.failed() {
			q.note("machine %s: the copy of its last lines can't be read: %v", name, j.err)
		} else if asked || hasEntries {
			names, q.reported[m] = append(names, name), true
			continue
		}
		j.close()
		delete(opened, m)
	}
	if len(names) > 0 {
		q.note("lost or silent machines have only their last lines, from a copy: %s", phrase.SomeOf(names))
	}
	return opened
}

// unitsOn returns the units to ask a machine for, which need not be one of places.
func (q *journalQuery) unitsOn(places map[registry.MachineID][]string, m registry.MachineID) []string {
	if units, ok := places[m]; ok {
		return units
	}
	return q.everywhere
}

// sourceOf is journalOf, or the machine's copy if that was opened in its place.
func (q *journalQuery) sourceOf(p *status.Snapshot, m registry.MachineID) source {
	if copied := q.copied[m]; copied != nil {
		return copied
	}
	return q.journalOf(p, m)
}

// findCopies returns the copies that the query needs. A log host that fails counts as having none.
func (q *journalQuery) findCopies(ctx context.Context, p *status.Snapshot, answers map[registry.MachineID]bool) map[registry.MachineID]*foundCopy {
	logHosts := q.logHostsToAsk(p, answers)
	lists := make([]monitorcalls.StoredJournals, len(logHosts))
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for i, k := range logHosts {
		if k == q.Machine {
			lists[i], _ = q.logHost.list()
		} else if client, err := q.Peer(p, k); err == nil {
			asking.Go(func() { lists[i], _ = rpc.Do(ctx, client, monitorcalls.ListJournalsCall, api.None{}) })
		}
	}
	asking.Wait()
	found := map[registry.MachineID]*foundCopy{}
	for i, list := range lists {
		for _, c := range list.Copies {
			if !q.needs(c, answers) {
				continue
			}
			if found[c.Machine] == nil {
				found[c.Machine] = &foundCopy{StoredJournal: c}
			}
			found[c.Machine].logHosts = append(found[c.Machine].logHosts, logHosts[i])
		}
	}
	return found
}

// needs reports whether a copy belongs to the answer.
func (q *journalQuery) needs(c monitorcalls.StoredJournal, answers map[registry.MachineID]bool) bool {
	if q.Control && !c.Control {
		return false
	}
	if answered, asked := answers[c.Machine]; asked {
		return !answered
	}
	_, registered := q.Cache.Get(registry.MachineKey(c.Machine)) // a dead control machine is replaced
	return len(q.everywhere) > 0 && (registered || q.wasRemoved(c.Machine))
}

func (q *journalQuery) wasRemoved(m registry.MachineID) bool {
	_, removed := q.Cache.Get(registry.RemovedKey(m))
	return removed
}

// logHostsToAsk returns the machines that may have a copy which the query needs; see logHostsOf.
func (q *journalQuery) logHostsToAsk(p *status.Snapshot, answers map[registry.MachineID]bool) []registry.MachineID {
	view := q.Cache.View()
	var logHosts, lost []registry.MachineID
	for m, answered := range answers {
		if !answered {
			lost = append(lost, m)
		} else if len(q.everywhere) > 0 {
			logHosts = append(logHosts, m)
		}
	}
	if len(lost) == 0 && (len(q.everywhere) == 0 || !hasLostMachines(p)) {
		return nil
	}
	useless := func(m registry.MachineID) bool {
		answered, asked := answers[m]
		return !answered && (asked || !p.Machine(m).Reachable())
	}
	members, machines := following(view, registry.MembersPrefix, ""), following(view, registry.MachinesPrefix, "")
	switch {
	case q.Control && len(members) > 1: // only control machines are trusted with events
	case len(machines) <= machinesSearchedMax:
		logHosts = append(logHosts, machines...)
	default:
		for _, m := range lost {
			next := slices.DeleteFunc(following(view, registry.MachinesPrefix, m), useless)
			logHosts = append(logHosts, next[:min(len(next), logHostsAsked)]...)
		}
	}
	logHosts = slices.DeleteFunc(append(logHosts, members...), useless)
	slices.Sort(logHosts)
	return slices.Compact(logHosts)
}

// hasLostMachines reports whether any machine is unreachable or was removed.
func hasLostMachines(p *status.Snapshot) bool {
	for range p.View.Range(registry.Prefix(registry.FormerPrefix)) {
		return true
	}
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		if !p.Machine(m).Reachable() {
			return true
		}
	}
	return false
}

// copyOf reads a copy from all its log hosts: a new one may not have got all earlier lines yet.
func (q *journalQuery) copyOf(p *status.Snapshot, c *foundCopy) source {
	return func(ctx context.Context, r api.JournalRequest, w io.Writer) error {
		var all collection
		forwards := r
		forwards.Reverse = false
		for _, k := range c.logHosts {
			for e, err := range monitorcalls.ReadJournal(ctx, q.copyOn(p, k, c), forwards) {
				if err == nil {
					err = all.add(e)
				}
				if err != nil {
					return err
				}
			}
		}
		return writeLast(w, all.entries, r)
	}
}

func (q *journalQuery) copyOn(p *status.Snapshot, logHost registry.MachineID, c *foundCopy) source {
	return func(ctx context.Context, r api.JournalRequest, w io.Writer) error {
		if logHost == q.Machine {
			return q.logHost.read(c.Machine, r, w)
		}
		client, err := q.Peer(p, logHost)
		if err == nil {
			_, err = rpc.Copy(ctx, client, rpc.At(monitorcalls.ReadJournalCall, string(c.Machine)), r, w)
		}
		return err
	}
}
