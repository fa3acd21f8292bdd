package journal

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
)

const (
	// machinesSearchedMax is the largest cluster in which all machines are asked for a unit's
	// journal, since the unit may have run on any of them. In a larger cluster only its
	// current machines are asked, and a unit that the registry doesn't know is not searched
	// for.
	machinesSearchedMax = 100
	// firstEntryTimeout is how long a machine may take to send its first entry, and
	// searchTimeout if it has to look through all of them.
	firstEntryTimeout = 5 * time.Second
	searchTimeout     = time.Minute
	searchSilence     = time.Second // before the reader is told what takes so long
	partMin           = 20          // the fewest entries that a machine is asked for
	// lastBytesMax limits the memory for the last lines, which arrive newest first. If they
	// are more, the journals are read a second time, forwards.
	lastBytesMax = 8 << 20
	// allLines is a number of lines from which on all are meant. journalctl takes no more.
	allLines = 1 << 30
)

// linesOrAll is a number of lines as journalctl takes it; -1 is all.
func linesOrAll(n int) int {
	if n >= allLines {
		return -1
	}
	return n
}

// journalQuery is one reader's request for journals of the cluster.
type journalQuery struct {
	handlers
	api.JournalRequest
	out     *handler.Output
	writing sync.Mutex // to out
	now     time.Time  // when it began
	// last are the newest entries that were read of each machine.
	last     map[registry.MachineID]string
	reported map[registry.MachineID]bool // the machines that were already reported as not answering
	// everywhere are the units to look for in the copies of machines that are not asked, such as
	// removed ones; none if only certain machines are of interest.
	everywhere []string
	copied     map[registry.MachineID]source // the copies that are read in place of journals
	// searching describes the search for a unit that the registry doesn't know, while it lasts.
	searching atomic.Pointer[string]
}

// readJournals merges the journals of the cluster's machines.
func (h handlers) readJournals(r *handler.Request, request api.JournalRequest) error {
	if len(request.Units) == 0 && request.Set == "" {
		return api.BadRequest("journal: no unit given")
	}
	if err := checkForDeployer(request); err != nil && r.Caller.IsDeployer() {
		return err
	}
	request.Lines = linesOrAll(request.Lines)
	q := &journalQuery{handlers: h, JournalRequest: request, now: h.Now(), last: map[registry.MachineID]string{}, reported: map[registry.MachineID]bool{}}
	maps.Copy(q.last, request.After)
	p, err := h.Recent(r.Context())
	if err == nil && (q.Set != "" || slices.ContainsFunc(q.Units, isPattern)) {
		err = r.AwaitListTurn()
	}
	if err != nil {
		return err
	}
	places, unknown, err := q.places(p)
	if r.EndTurn(); err != nil {
		return err
	}
	streamContext := r.StreamContext
	if q.Follow {
		streamContext = r.FollowContext
	}
	ctx, cancel := streamContext()
	defer cancel()
	if q.out = r.Open(); r.Caller.IsDeployer() && request.After == nil {
		q.noteUnloaded(p)
	}
	if unknown != "" && !q.Control {
		searching := fmt.Sprintf("%s is not a unit of the cluster; looking for its lines on %d machines", unknown, len(places))
		q.searching.Store(&searching)
	}
	stop := q.startHeartbeat(h.Heartbeat)
	found, err := q.sendExisting(ctx, p, places)
	if err == nil && !found && unknown != "" && request.After == nil && !q.Control && !q.hasAnyEntry(ctx, p, places) {
		err = api.NoSuchUnit.Errorf("journal of %s: no such unit is in the cluster store, and no machine has lines of one", unknown)
	}
	q.searching.Store(nil)
	if err == nil && q.Follow {
		err = q.follow(ctx, places)
	}
	if ctx.Err() != nil {
		err = handler.CutShort(ctx)
	}
	stop()
	q.out.End(0, err)
	return nil
}

// knownUnit is a unit of the registry, and the machines that have it.
type knownUnit struct {
	name unit.Name
	on   []registry.MachineID
	// finished is the generation of a job that has done its work; 0: it has not.
	finished uint64
}

// units are the units that were asked for, each once, and the names that the registry
// doesn't know. Patterns only match units that it knows.
func (q *journalQuery) units(p *status.Snapshot) (known []knownUnit, unknown []string, err error) {
	seen := map[unit.Name]bool{}
	add := func(u api.Unit) {
		if seen[u.Name] {
			return
		}
		k := knownUnit{name: u.Name}
		if u.Finished {
			k.finished = u.Generation
		}
		for _, s := range u.States {
			k.on = append(k.on, s.Machine)
		}
		known, seen[u.Name] = append(known, k), true
	}
	for _, name := range q.members(p) {
		if u, ok := unitstatus.Of(p).Get(name); ok {
			add(u)
		}
	}
	for _, text := range q.Units {
		if isPattern(text) {
			matches := false
			for u := range unitstatus.Of(p).List([]string{text, text + ".service"}) {
				add(u)
				matches = true
			}
			if !matches && !q.Follow {
				return nil, nil, api.NotFound("journal: no unit matches %s; see clusterctl list-unit-files", text)
			}
			continue
		}
		name, err := unit.ParseName(text)
		if err != nil {
			return nil, nil, api.BadRequest("journal: %v", err)
		}
		if u, ok := unitstatus.Of(p).Get(name); ok {
			add(u)
		} else {
			unknown = append(unknown, string(name))
		}
	}
	return known, unknown, nil
}

// members are the units of the set that was asked for. Templates have no journal.
func (q *journalQuery) members(p *status.Snapshot) []unit.Name {
	if q.Set == "" {
		return nil
	}
	return slices.DeleteFunc(p.Apps.UnitsWithInstances(q.Set), unit.Name.IsTemplate)
}

func isPattern(name string) bool { return strings.ContainsAny(name, `*?[`) }

// machines are the machines whose journals were asked for, and whether that leaves any out.
func (q *journalQuery) machines(p *status.Snapshot) (machines []registry.MachineID, chosen bool, err error) {
	for _, text := range q.Machines {
		m, err := p.Find(text)
		if id := registry.MachineID(text); !q.Follow && q.wasRemoved(id) {
			m, err = id, nil
		}
		if err != nil {
			return nil, true, err
		}
		machines = append(machines, m)
	}
	if len(machines) > 0 {
		return machines, true, nil
	}
	all := p.AllMachines(map[registry.MachineID]int{})
	ordinary := func(m api.Machine) bool {
		info := p.Machine(m.ID)
		return !m.Member && !(info.Record.GetWasControl() && info.Reachable())
	}
	if q.Control && !slices.ContainsFunc(all, func(m api.Machine) bool { return m.Member }) {
		ordinary = func(api.Machine) bool { return false } // etcd is external, and any machine may be a control machine
	}
	for _, m := range all {
		if !q.Control || !ordinary(m) {
			machines = append(machines, m.ID)
		}
	}
	return machines, q.Control, nil
}

// places are the machines to ask, each for which units.
func (q *journalQuery) places(p *status.Snapshot) (places map[registry.MachineID][]string, unknown string, err error) {
	known, others, err := q.units(p)
	if err != nil {
		return nil, "", err
	}
	if q.Set != "" && len(q.members(p)) == 0 {
		return nil, "", api.NotFound("journal: no unit belongs to the application %s; see clusterctl list-sets", q.Set)
	}
	if len(others) > 0 && q.Scope() != nil { // a deployer has no units outside the registry
		return nil, "", status.UnknownUnit(unit.Name(others[0]))
	}
	among, chosen, err := q.machines(p)
	if err != nil {
		return nil, "", err
	}
	places = map[registry.MachineID][]string{}
	names := slices.Clone(others)
	for _, u := range known {
		names = append(names, string(u.name))
	}
	unknown = cmp.Or(others...)
	if unknown != "" && !chosen && len(among) > machinesSearchedMax {
		return nil, "", api.BadRequest("journal of %s: it is not in the cluster store, and %d machines are too many to search; name those that may have its lines: --machine m1,m2", unknown, len(among))
	}
	if chosen || len(among) <= machinesSearchedMax {
		for _, m := range among {
			places[m] = names
		}
		if len(q.Machines) == 0 && q.Scope() == nil {
			q.everywhere = names
		}
		return places, unknown, nil
	}
	for _, u := range known {
		for _, m := range u.on {
			places[m] = append(places[m], string(u.name))
		}
	}
	return places, unknown, nil
}

// sendExisting sends what the journals have now, and says whether there was anything.
func (q *journalQuery) sendExisting(ctx context.Context, p *status.Snapshot, places map[registry.MachineID][]string) (found bool, err error) {
	journals := q.openAll(ctx, p, places)
	for _, j := range journals {
		defer j.close()
	}
	if q.Lines >= 0 {
		return q.sendLast(ctx, p, places, journals)
	}
	for e := range merged(journals, false) {
		if found = true; q.send(e.JSON) != nil {
			return true, nil // the reader left
		}
	}
	return found, q.ended(p, journals)
}

// sendLast sends the last lines of journals that are read newest first, in the order of time.
func (q *journalQuery) sendLast(ctx context.Context, p *status.Snapshot, places map[registry.MachineID][]string, journals []*journal) (found bool, err error) {
	var newest [][]byte
	oldest := map[registry.MachineID]api.JournalEntry{} // of those that are to be sent
	counts := map[registry.MachineID]int{}
	count, size := 0, 0
	for e := range merged(journals, true) {
		if found = true; count == q.Lines {
			break
		}
		count, size, oldest[e.Machine] = count+1, size+len(e.JSON), e
		counts[e.Machine]++
		if size <= q.memoryBytes {
			newest = append(newest, e.JSON)
		}
	}
	if err = q.ended(p, journals); err == nil && size > q.memoryBytes {
		for _, j := range journals {
			if j.failed() { // the reader was told that its lines are missing
				count -= counts[j.machine]
				delete(oldest, j.machine)
			}
		}
		return true, q.sendFrom(ctx, p, places, oldest, count)
	}
	if size > q.memoryBytes {
		return true, err
	}
	slices.Reverse(newest)
	for some := range slices.Chunk(newest, 1000) {
		_ = q.send(some...) // an error means that the reader left
	}
	return found, err
}

// sendFrom sends count lines, beginning with the given entry of each machine.
func (q *journalQuery) sendFrom(ctx context.Context, p *status.Snapshot, places map[registry.MachineID][]string, first map[registry.MachineID]api.JournalEntry, count int) error {
	var journals []*journal
	for _, m := range slices.Sorted(maps.Keys(first)) {
		r := q.on(m, q.unitsOn(places, m))
		r.Lines, r.Reverse, r.After = -1, false, map[registry.MachineID]string{m: first[m].Cursor}
		j := open(ctx, m, q.sourceOf(p, m), r, 0, q.timeout())
		defer j.close()
		j.head, j.has = first[m], true
		journals = append(journals, j)
	}
	for e := range merged(journals, false) {
		if count--; q.send(e.JSON) != nil || count == 0 {
			break
		}
	}
	return q.ended(p, journals)
}

// ended notes how far each journal was read, and reports those that are missing. It returns
// an error if all are.
func (q *journalQuery) ended(p *status.Snapshot, journals []*journal) error {
	var failed []*journal
	for _, j := range journals {
		if j.last == "" && j.has && q.Lines >= 0 {
			j.last = j.head.Cursor // its newest entry is older than those that were asked for
		}
		if j.last != "" {
			q.last[j.machine] = j.last
		}
		if j.failed() {
			failed = append(failed, j)
		}
	}
	all := len(failed) > 0 && len(failed) == len(journals)
	if i := slices.IndexFunc(failed, func(j *journal) bool { return api.ExitCode(j.err) == api.ExitUsage }); all && i >= 0 {
		return failed[i].err // they all say the same
	}
	for _, j := range failed {
		q.missing(p, j.machine, j.err)
	}
	if all {
		last := failed[len(failed)-1]
		return fmt.Errorf("journal of machine %s: %w", q.hostname(last.machine), last.err)
	}
	return nil
}

// hasAnyEntry says whether any journal has a line of these units, from any time and of any kind.
func (q *journalQuery) hasAnyEntry(ctx context.Context, p *status.Snapshot, places map[registry.MachineID][]string) bool {
	if q.Since+q.Until+q.Priority+q.Grep+q.Boot == "" && len(q.Fields) == 0 {
		return false // the query already asked that
	}
	var journals []*journal
	machines := slices.AppendSeq(slices.Collect(maps.Keys(places)), maps.Keys(q.copied))
	slices.Sort(machines)
	for _, m := range slices.Compact(machines) {
		if q.copied[m] != nil || p.Machine(m).State != api.StateDead {
			j := open(ctx, m, q.sourceOf(p, m), api.JournalRequest{Units: q.unitsOn(places, m), Lines: 1}, 1, firstEntryTimeout)
			defer j.close()
			journals = append(journals, j)
		}
	}
	for range merged(journals, false) {
		return true
	}
	return false
}

// missing tells the reader that a machine's entries are not shown.
func (q *journalQuery) missing(p *status.Snapshot, m registry.MachineID, why error) {
	q.reported[m] = true
	if info := p.Machine(m); !info.Reachable() {
		q.note("machine %s is %s and doesn't answer: its lines are missing", q.hostname(m), info.State)
		return
	}
	q.note("machine %s: its lines are missing: %v", q.hostname(m), why)
}

// on returns the request for one machine. When a reader resumes over a new connection, a
// machine that had sent nothing is asked for entries newer than everything the reader has.
func (q *journalQuery) on(m registry.MachineID, units []string) api.JournalRequest {
	r := q.JournalRequest
	r.Units, r.Machines, r.Follow, r.After = units, nil, false, nil
	r.Set = ""
	if last := q.last[m]; last != "" {
		r.After = map[registry.MachineID]string{m: last}
		return r
	}
	var newest time.Time
	for _, cursor := range q.After {
		if t := monitorcalls.TimeOfCursor(cursor); t.After(newest) {
			newest = t
		}
	}
	if !newest.IsZero() {
		r.Since = monitorcalls.JournalTime(newest)
	}
	return r
}

func (q *journalQuery) timeout() time.Duration {
	if q.Grep != "" {
		return searchTimeout
	}
	return firstEntryTimeout
}

// send writes lines; without any it writes an empty line.
func (q *journalQuery) send(lines ...[]byte) error {
	q.writing.Lock()
	defer q.writing.Unlock()
	_, err := q.out.Write(append(bytes.Join(lines, []byte{'\n'}), '\n'))
	return err
}

func (q *journalQuery) note(format string, args ...any) {
	_ = q.send(bytes.TrimSuffix(calls.NoteLine(fmt.Sprintf(format, args...)), []byte{'\n'})) // an error means that the reader left
}

// startHeartbeat keeps telling the reader that the server is still there, until stop is called:
// machines may search for a long time, or have nothing to send. If that takes a while, it
// says once what is being done.
func (q *journalQuery) startHeartbeat(each time.Duration) (stop func()) {
	ended := make(chan struct{})
	var beating sync.WaitGroup
	beating.Go(func() {
		tick := time.NewTicker(each)
		defer tick.Stop()
		long := time.After(searchSilence)
		for {
			select {
			case <-tick.C:
				_ = q.send()
			case <-long:
				if searching := q.searching.Load(); searching != nil {
					q.note("%s", *searching)
				}
			case <-ended:
				return
			}
		}
	})
	return func() { close(ended); beating.Wait() }
}

// hostname is what people call a machine.
func (q *journalQuery) hostname(m registry.MachineID) string {
	rec, _ := q.Cache.Get(registry.MachineKey(m))
	record, _ := registry.Decode[registry.Machine](rec) // nil without one
	return api.NameOfMachine(m, record.GetHostname())
}
