package server

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

// fakeJournal is a machine's journal in memory. An entry is "second unit text"; its cursor
// begins with its number.
type fakeJournal struct {
	machine registry.MachineID
	mu      sync.Mutex
	entries []string
	more    chan struct{} // closed when there are more
}

func newFakeJournal(m registry.MachineID, entries ...string) *fakeJournal {
	return &fakeJournal{machine: m, entries: entries, more: make(chan struct{})}
}

func (j *fakeJournal) add(entry string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.entries = append(j.entries, entry)
	close(j.more)
	j.more = make(chan struct{})
}

func (j *fakeJournal) since(n int) ([]string, <-chan struct{}) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.entries[n:], j.more
}

func (j *fakeJournal) Entries(ctx context.Context, r api.JournalRequest, w io.Writer) error {
	if r.Grep == "(" {
		return api.BadRequest("read journal: bad pattern")
	}
	if r.Grep == "slow" {
		<-time.After(2 * time.Second)
	}
	if r.Boot != "" && j.machine == machineB {
		return api.BadRequest("read journal: no such boot")
	}
	from := 0
	_, _ = fmt.Sscan(r.After[j.machine], &from)
	for {
		all, more := j.since(from)
		var lines []string
		for _, e := range all {
			from++
			f := strings.SplitN(e, " ", 3)
			if !slices.Contains(r.Units, f[1]+".service") || r.Until != "" && "@"+f[0]+".000000" > r.Until || "@"+f[0]+".000000" < r.Since {
				continue
			}
			lines = append(lines, fmt.Sprintf(`{"__CURSOR":"%d;t=%s","__REALTIME_TIMESTAMP":"%s000000","MESSAGE":"%s"}`+"\n", from, hexMicros(f[0]), f[0], f[2]))
		}
		if r.Lines >= 0 {
			lines = lines[max(0, len(lines)-r.Lines):]
		}
		if r.Reverse {
			slices.Reverse(lines)
		}
		if _, err := io.WriteString(w, strings.Join(lines, "")); err != nil || !r.Follow {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-more:
		}
	}
}

// hexMicros is a second as cursors have it.
func hexMicros(second string) string {
	n, _ := strconv.ParseInt(second, 10, 64)
	return strconv.FormatInt(n*1e6, 16)
}

// journals puts fake journals on machines A and B, and a machine C into the registry that
// nobody answers for.
func (r *rig) journals() (a, b *fakeJournal) {
	r.t.Helper()
	a = newFakeJournal(machineA, "0 older zero", "1 web one", "4 web four", "5 other five")
	b = newFakeJournal(machineB, "2 web two", "3 web three", "6 web six")
	r.server.Journal = a
	r.reconfigure()
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(r.ctx)
	r.t.Cleanup(func() { cancel(); running.Wait() })
	_, _, tcp := serve(r.t, ctx, &running, Config{
		Version: "test", Cluster: testCluster, Machine: machineB, Credentials: r.credentials(pki.Machine, string(machineB)), Journal: b,
	})
	r.machine(machineB, "beta", tcp)
	r.alive(machineB)
	return a, b
}

// read is what a request's entries say, up to the n-th.
func (r *rig) read(request api.JournalRequest, n int) string {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.ctx, 20*time.Second)
	defer cancel()
	var said []string
	for e, err := range r.client.ReadJournal(ctx, request) {
		if err != nil {
			said = append(said, fmt.Sprintf("exit %d: %v", api.ExitCode(err), err))
			break
		}
		if e.Note != "" {
			said = append(said, "("+e.Note+")")
		} else {
			_, text, _ := strings.Cut(string(e.JSON), `"MESSAGE":"`)
			said = append(said, strings.TrimSuffix(text, `"}`))
		}
		if len(said) == n {
			break
		}
	}
	return strings.Join(said, " ")
}

func TestJournalsAreMerged(t *testing.T) {
	r := newRig(t)
	r.journals()
	r.mustSubmit(web, api.TargetLaunched, "web.service", "other.service")
	r.assign(machineB, "web.service", registry.Target_LAUNCHED)
	for _, c := range []struct {
		name string
		ask  api.JournalRequest
		want string
	}{
		{"all, also from where it was before", api.JournalRequest{Units: []string{"web.service"}, Lines: -1}, "one two three four six"},
		{"the last", api.JournalRequest{Units: []string{"web.service"}, Lines: 3}, "three four six"},
		{"a pattern", api.JournalRequest{Units: []string{"*e*"}, Lines: 3}, "four five six"},
		{"a machine", api.JournalRequest{Units: []string{"web.service"}, Lines: 9, Machines: []string{"alpha"}}, "one four"},
		{"unknown, with no lines", api.JournalRequest{Units: []string{"nobody.service"}, Lines: 3},
			"exit 4: pin:no-such-unit nobody.service"},
		{"a pattern of nothing", api.JournalRequest{Units: []string{"x*"}, Lines: 3}, "exit 4: pin:no-match x*"},
		{"a bad expression", api.JournalRequest{Units: []string{"web.service"}, Grep: "(", Lines: 3}, "exit 2: read journal: bad pattern"},
		{"after what was read", api.JournalRequest{Units: []string{"web.service"}, Lines: -1, After: map[registry.MachineID]string{machineA: "2", machineB: "2"}}, "four six"},
		{"after what was read, of which none was B's", api.JournalRequest{Units: []string{"web.service"}, Lines: -1, After: map[registry.MachineID]string{machineA: "3;t=" + hexMicros("4")}}, "six"},
		{"unknown, with lines before", api.JournalRequest{Units: []string{"older.service"}, Lines: -1, Since: "@6.000000"}, ""},
		{"unknown, without", api.JournalRequest{Units: []string{"nobody.service"}, Lines: -1, Since: "@6.000000"},
			"exit 4: pin:no-such-unit nobody.service"},
		{"a boot that one machine never had", api.JournalRequest{Units: []string{"web.service"}, Lines: 3, Boot: "-1"},
			"pin:no-such-boot beta boot one four"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := r.read(c.ask, 0); !golden.Equal(t, got, c.want) {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
	r.machine(machineC, "gamma", "127.0.0.1:1")
	r.alive(machineC)
	got := r.read(api.JournalRequest{Units: []string{"web.service"}, Lines: 2}, 0)
	if !strings.HasPrefix(got, "(machine gamma: its lines are missing: no answer from") || !strings.HasSuffix(got, ") four six") {
		t.Errorf("with a machine that doesn't answer: %s", got)
	}
}

// TestJournalOfNobody: in a large cluster no machine is asked about a name that the registry
// doesn't have, and elsewhere the reader hears what takes long.
func TestJournalOfNobody(t *testing.T) {
	t.Parallel() // it waits for a while
	r := newRig(t)
	r.journals()
	ask := api.JournalRequest{Units: []string{"nobody.service"}, Grep: "slow", Lines: 2}
	if got := r.read(ask, 1); !golden.Equal(t, got, "pin:searching nobody.service 2") {
		t.Error(got)
	}
	for i := range 100 {
		r.machine(registry.MachineID(fmt.Sprintf("%032x", i+1)), fmt.Sprint("m", i), "127.0.0.1:1")
	}
	if got := r.read(ask, 0); !golden.Equal(t, got, "exit 2: pin:too-many-machines nobody.service 102 --machine") {
		t.Error(got)
	}
	ask.Machines, ask.Grep = []string{"alpha"}, ""
	if got := r.read(ask, 0); !strings.HasPrefix(got, "exit 4: ") {
		t.Error(got)
	}
}

// The journal follows a unit to another machine, and until it is destroyed.
func TestJournalFollowsAUnitThatMoves(t *testing.T) {
	t.Parallel() // it waits for a while
	r := newRig(t)
	a, b := r.journals()
	r.mustSubmit(web, api.TargetLaunched, "web.service")
	r.assign(machineA, "web.service", registry.Target_LAUNCHED)
	ctx, cancel := context.WithTimeout(r.ctx, 30*time.Second)
	defer cancel()
	var said []string
	for e, err := range r.client.ReadJournal(ctx, api.JournalRequest{Units: []string{"web.service"}, Lines: 1, Follow: true}) {
		if err != nil {
			t.Fatalf("after %q: %v", said, err)
		}
		_, text, _ := strings.Cut(string(e.JSON), `"MESSAGE":"`)
		said = append(said, strings.TrimSuffix(text, `"}`)+e.Note)
		switch said[len(said)-1] {
		case "six":
			a.add("7 web seven")
		case "seven":
			r.assign(machineB, "web.service", registry.Target_LAUNCHED)
		case "web.service is on beta now":
			b.add("8 web eight")
		case "eight":
			r.write(registry.Op{Delete: registry.Single(registry.UnitKey("web.service"))},
				registry.Op{Delete: registry.Single(registry.AssignmentKey(machineA, "web.service"))},
				registry.Op{Delete: registry.Single(registry.AssignmentKey(machineB, "web.service"))})
		}
	}
	if got := strings.Join(said, " "); got != `six seven web.service is on beta now eight web.service: destroyed` {
		t.Errorf("said %s", got)
	}
}

// TestJournalOfARemovedMachine: following it makes no sense any more, and scripts must be
// told.
func TestJournalOfARemovedMachine(t *testing.T) {
	r := newRig(t)
	r.journals()
	r.mustSubmit(web, api.TargetLaunched, "web.service")
	ctx, cancel := context.WithTimeout(r.ctx, 20*time.Second)
	defer cancel()
	var ended error
	for _, err := range r.client.ReadJournal(ctx, api.JournalRequest{Units: []string{"web.service"}, Machines: []string{"beta"}, Lines: 1, Follow: true}) {
		if ended = err; err == nil {
			r.write(registry.Op{Delete: registry.Single(registry.MachineKey(machineB))})
		}
	}
	if api.ExitCode(ended) != api.ExitUnknown {
		t.Errorf("it ended with %v", ended)
	}
}

// TestJournalOfASlowSearch: a reader who hears nothing for some time takes the connection for
// lost, and a search may take longer.
func TestJournalOfASlowSearch(t *testing.T) {
	t.Parallel() // it waits for a while
	r := newRig(t)
	r.journals()
	r.mustSubmit(web, api.TargetLaunched, "web.service")
	r.client.SilenceMax, r.control.beat = time.Second, time.Second/10
	r.reconfigure()
	if got := r.read(api.JournalRequest{Units: []string{"web.service"}, Grep: "slow", Lines: 2}, 0); got != "four six" {
		t.Error(got)
	}
}

// TestJournalFromNowOn: a reader who wants no earlier lines gets none, from any machine.
func TestJournalFromNowOn(t *testing.T) {
	r := newRig(t)
	a, _ := r.journals()
	r.mustSubmit(web, api.TargetLaunched, "web.service")
	r.assign(machineA, "web.service", registry.Target_LAUNCHED)
	read := make(chan string, 1)
	go func() { read <- r.read(api.JournalRequest{Units: []string{"web.service"}, Follow: true}, 1) }()
	again := time.NewTicker(100 * time.Millisecond) // one of them comes after the reader
	defer again.Stop()
	for {
		select {
		case <-again.C:
			a.add("7 web seven")
		case said := <-read:
			if said != "seven" {
				t.Errorf("said %s", said)
			}
			return
		}
	}
}

// BenchmarkJournals is the last 1,000 lines of 20 machines that have as many each, without
// the time that journalctl takes there.
func BenchmarkJournals(b *testing.B) {
	r := newRig(b)
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(r.ctx)
	b.Cleanup(func() { cancel(); running.Wait() })
	for i := range 20 {
		m := registry.MachineID(fmt.Sprintf("%032x", i+1))
		var entries []string
		for n := range 1000 {
			entries = append(entries, fmt.Sprintf("%d web line %d of machine %d", 1_000_000_000+20*n+i, n, i))
		}
		_, _, tcp := serve(b, ctx, &running, Config{
			Version: "test", Cluster: testCluster, Machine: m, Credentials: r.credentials(pki.Machine, string(m)), Journal: newFakeJournal(m, entries...),
		})
		r.machine(m, fmt.Sprint("m", i), tcp)
		r.alive(m)
	}
	r.server.Journal = newFakeJournal(machineA)
	r.reconfigure()
	r.mustSubmit(web, api.TargetLaunched, "web.service")
	for b.Loop() {
		n := 0
		for e, err := range r.client.ReadJournal(r.ctx, api.JournalRequest{Units: []string{"web.service"}, Lines: 1000}) {
			if n++; err != nil || e.Note != "" {
				b.Fatal(err, e.Note)
			}
		}
		if n != 1000 {
			b.Fatalf("%d lines", n)
		}
	}
}

// lastBytesMax is the memory for the last lines in these tests.
const lastBytesMax = 100_000

func TestLastLinesBeyondTheMemoryForThem(t *testing.T) {
	r := newRig(t)
	r.control.journalBytes = lastBytesMax
	a, b := r.journals()
	const lines, size = 200, lastBytesMax / 100
	for n := range lines + 50 {
		[]*fakeJournal{a, a, b}[n%3].add(fmt.Sprintf("%d web %d%s", 1000+n, n, strings.Repeat(".", size)))
	}
	for asked, want := range map[int]int{lines: lines, 1 << 40: lines + 50} {
		var got []int
		for e, err := range r.client.ReadJournal(r.ctx, api.JournalRequest{Units: []string{"web"}, Lines: asked}) {
			must(t, err)
			if second := int(e.Time.Unix()); second >= 1000 {
				got = append(got, second-1000)
			}
		}
		if len(got) != want || got[0] != lines+50-want || !slices.IsSorted(got) || len(slices.Compact(got)) != want {
			t.Errorf("asked for %d lines, and got %v", asked, got)
		}
	}
}

// fallingSilent answers when it is read backwards, ending with err, and never when it is read forwards.
type fallingSilent struct {
	*fakeJournal
	err        error
	askedAgain atomic.Bool
}

func (j *fallingSilent) Entries(ctx context.Context, r api.JournalRequest, w io.Writer) error {
	if r.Reverse {
		_ = j.fakeJournal.Entries(ctx, r, w)
		return j.err
	}
	j.askedAgain.Store(true)
	<-ctx.Done()
	return nil
}

func TestSilentMachineDoesNotBlockTheSecondPass(t *testing.T) {
	t.Parallel() // it waits for a while
	for _, firstPass := range []error{nil, io.ErrClosedPipe} {
		r := newRig(t)
		a, b := r.journals()
		silent := &fallingSilent{fakeJournal: a, err: firstPass}
		r.server.Journal, r.control.journalBytes = silent, lastBytesMax
		r.reconfigure()
		for n := range 110 {
			b.add(fmt.Sprintf("%d web %s<%d>", 1000+n, strings.Repeat(".", lastBytesMax/100), n))
		}
		got := strings.ReplaceAll(r.read(api.JournalRequest{Units: []string{"web"}, Lines: 1000}, -1), ".", "")
		if !strings.Contains(got, "<109>") || strings.Count(got, "its lines are missing") != 1 || silent.askedAgain.Load() != (firstPass == nil) {
			t.Errorf("first pass: %v; asked again: %v; got %s", firstPass, silent.askedAgain.Load(), got)
		}
	}
}
