package failover

import (
	"bytes"
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/faults"
	"github.com/clusterd/clusterd/functional/lab"
)

var (
	rounds = flag.Int("rounds", 2, "how many rounds of faults TestOneCopyAfterRandomFaults makes")
	broken = flag.Int("machines", 3, "on how many machines; the first three are control machines")
)

// restLimit is how long a cluster may take to come to rest once all is well again.
const restLimit = 90 * time.Second

// TestOneCopyAfterRandomFaults breaks machines at random while operators work. By
// the machines' own word: what no fault hit goes on as the same process, of
// each unit one copy is left, jobs ran once, and all that was promised holds.
// For a longer run:
//
//	make test-all TESTS=TestOneCopyAfterRandomFaults ARGS='-rounds 10'
//
//test:campaign faults of power, network, disks, systemd and clusterd
func TestOneCopyAfterRandomFaults(t *testing.T) {
	cluster.TakeTurn(t)
	name := cluster.CampaignLab(fmt.Sprint("faults-", *broken))
	c := cluster.Boot(t, lab.Options{Name: name, Machines: *broken, Machine: lab.Kind{DiskBytes: 1 << 30}})
	r := &randomFaults{Cluster: c, names: c.Running(), dir: t.TempDir(), out: t.Output(), begun: time.Now()}
	r.load()
	goesOn := cluster.BeginCampaign(*rounds)
	for n := 0; goesOn(n); n++ {
		round := faults.Plan(*cluster.Seed, n+1, r.names)[n]
		r.say("round %d: %v", n+1, round)
		r.play(round)
		if !r.rest(round, restLimit) {
			t.Fatalf("round %d failed; the same again: make test-all TESTS=%s ARGS='-seed %d -rounds %d -machines %d'", n+1, t.Name(), *cluster.Seed, n+1, *broken)
		}
	}
}

type randomFaults struct {
	*cluster.Cluster
	names  []string // of the machines
	dir    string
	out    io.Writer
	book   faults.Book
	begun  time.Time
	saying sync.Mutex

	cutting sync.Mutex
	deaf    []string // the machines that don't hear a mute one
}

// deafen makes some machines miss what the others send; with none, it ends that.
func (r *randomFaults) deafen(machines ...string) error {
	r.cutting.Lock()
	defer r.cutting.Unlock()
	r.deaf = machines
	return r.Lab.PartitionOneWay(machines...)
}

// heal ends a machine's own fault, but not its part in that of a mute machine. The rest of the
// deafened machines would then be cut off, which the round does not intend.
func (r *randomFaults) heal(machine string) error {
	r.cutting.Lock()
	defer r.cutting.Unlock()
	if err := r.Lab.Heal(machine); err != nil || r.deaf == nil {
		return err
	}
	return r.Lab.PartitionOneWay(r.deaf...)
}

// say writes a line of the transcript.
func (r *randomFaults) say(format string, args ...any) {
	r.saying.Lock()
	defer r.saying.Unlock()
	fmt.Fprintf(r.out, "%6.1f s  %s\n", time.Since(r.begun).Seconds(), fmt.Sprintf(format, args...))
}

// load starts what is there from the beginning: plain units, instances of a template,
// one on each machine, a container, and those that operators change.
func (r *randomFaults) load() {
	const stay = "exec sleep infinity"
	args := []string{"start", r.write("f-inst@.service", 1, stay, "")}
	for i := range 3 {
		args = append(args, r.write(fmt.Sprintf("f-plain-%d.service", i+1), 1, stay, ""))
		args = append(args, r.write(fmt.Sprintf("f-change-%d.service", i+1), 1, stay, ""))
	}
	args = append(args, r.write("f-every.service", 1, stay, "[X-Cluster]\nGlobal=yes\n"))
	box := filepath.Join(r.dir, "f-box.service")
	text := "[Service]\nExecStartPre=/bin/sh -c '" + faults.Note("began", 1) + "'\nExecStart=/usr/bin/nsrun run --rm --name f-box busybox sleep infinity\n"
	if err := os.WriteFile(box, []byte(text), 0o644); err != nil {
		r.Fatal(err)
	}
	r.Ctl(append(args, box)...)
	r.Ctl("start", "f-inst@1", "f-inst@2", "f-inst@3")
	for _, unit := range []string{"f-plain-%d.service", "f-change-%d.service", "f-inst@%d.service"} {
		for i := range 3 {
			r.book.Ordered(faults.Order{Verb: faults.Run, Unit: fmt.Sprintf(unit, i+1), Version: 1}, true)
		}
	}
	r.book.Ordered(faults.Order{Verb: faults.Run, Unit: "f-box.service", Version: 1}, true)
	r.book.Everywhere("f-every.service", len(r.names))
	if !r.rest(faults.Round{}, cluster.Soon) {
		r.Fatal("the load doesn't come up")
	}
}

// write writes a unit that notes its starts, and returns its path.
func (r *randomFaults) write(name string, version int, then, more string) string {
	path := filepath.Join(r.dir, name)
	text := fmt.Sprintf("[X-Cluster]\nUpdateSettle=1\n[Service]\nExecStart=/bin/sh -c '%s; %s'\n%s", faults.Note("began", version), then, more)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		r.Fatal(err)
	}
	return path
}

// play lets a round's faults happen at once, and operators work meanwhile.
func (r *randomFaults) play(round faults.Round) {
	var all sync.WaitGroup
	errs := make([]error, len(round.Faults))
	for i, f := range round.Faults {
		all.Go(func() { errs[i] = r.fail(f) })
	}
	for _, o := range round.Orders {
		r.order(o)
	}
	all.Wait()
	if err := errors.Join(errs...); err != nil {
		r.Fatalf("the lab can't do it: %v", err)
	}
}

// fail lets a machine fail for as long as the fault lasts.
func (r *randomFaults) fail(f faults.Fault) error {
	l, m := r.Lab, f.Machine
	begin := func() error { return nil }
	end := func() error { return r.heal(m) }
	switch f.Kind {
	case faults.Power:
		begin, end = func() error { return l.Kill(m) }, func() error { return l.Start(r.Context(), m) }
	case faults.Partition:
		begin, end = func() error { return l.Partition(m) }, func() error { return l.Partition() }
	case faults.Deaf:
		begin, end = func() error { return l.PartitionOneWay(m) }, func() error { return l.Partition() }
	case faults.Mute:
		others := slices.DeleteFunc(slices.Clone(r.names), func(o string) bool { return o == m })
		begin = func() error { return r.deafen(others...) }
		end = func() error { return r.deafen() }
	case faults.Pause:
		begin = func() error { return l.Pause(m) }
	case faults.Full:
		begin = func() error { return l.Fill(m) }
	case faults.Slow:
		begin = func() error { return l.Slow(m, 100*time.Millisecond) }
	case faults.Stuck:
		begin, end = func() error { return r.signalSystemd(m, syscall.SIGSTOP) }, func() error { return r.signalSystemd(m, syscall.SIGCONT) }
	case faults.Kill:
		return r.killAgain(m, f.For)
	case faults.Restart:
		_, err := l.Shell(r.Context(), m, []string{"systemctl", "restart", "clusterd"}, nil, nil, nil)
		return err
	}
	if err := begin(); err != nil {
		return err
	}
	cluster.Pause(r.Cluster, f.For)
	return end()
}

// killAgain kills clusterd at another moment after each start: there is a lot that it
// can be in the middle of. Every second start lives until it has renewed its lease, however
// slow the host is: a machine without heartbeats would rightly lose its units.
func (r *randomFaults) killAgain(machine string, during time.Duration) error {
	begun := time.Now()
	for n := 0; ; n++ {
		if _, err := r.Lab.Shell(r.Context(), machine, []string{"systemctl", "kill", "-s", "KILL", "clusterd"}, nil, nil, nil); err != nil {
			return err
		}
		if time.Since(begun) > during {
			// The fault lasts until clusterd is back: the next round may freeze systemd, which restarts it.
			return r.awaitRegistration(machine)
		}
		if n%2 == 0 {
			cluster.Pause(r.Cluster, 1100*time.Millisecond) // until systemd has started it again
		} else if err := r.awaitRegistration(machine); err != nil {
			return err
		}
		cluster.Pause(r.Cluster, time.Duration(n*7%10)*100*time.Millisecond)
	}
}

// awaitRegistration gives up after 10 s, since another fault may have cost the quorum.
func (r *randomFaults) awaitRegistration(machine string) error {
	const script = `grep -q "machine registered" <(timeout 10 journalctl -f -u clusterd --since "@$EPOCHREALTIME" 2>&1)`
	_, err := r.Lab.Shell(r.Context(), machine, []string{"bash", "-c", script}, nil, nil, nil)
	return err
}

func (r *randomFaults) signalSystemd(machine string, signal syscall.Signal) error {
	status, err := r.Lab.Status()
	for _, m := range status {
		if m.Name == machine && m.PID > 0 {
			return syscall.Kill(m.PID, signal)
		}
	}
	return errors.Join(err, fmt.Errorf("machine %s is off", machine))
}

// order lets an operator do something; what comes of it is noted in the book.
func (r *randomFaults) order(o faults.Order) {
	args := []string{string(o.Verb), o.Unit}
	switch o.Verb {
	case faults.Run:
		args = []string{"start", "--replace", r.write(o.Unit, o.Version, "exec sleep infinity", "")}
	case faults.Job:
		args = []string{"start", r.write(o.Unit, o.Version, "sleep 1; "+faults.Note("ended", o.Version), "Type=oneshot\n")}
	default:
		if !r.book.Known(o.Unit) {
			return
		}
	}
	begun := time.Now()
	result := r.patiently(append(args, "--timeout", "20s")...)
	r.book.Ordered(o, result.Code == 0)
	said := "done"
	if result.Code != 0 {
		lines := strings.Split(strings.TrimSpace(result.Stderr), "\n")
		said = fmt.Sprintf("exit code %d: %s", result.Code, lines[len(lines)-1])
	}
	r.say("  %v, in %.1f s: %s", o, time.Since(begun).Seconds(), said)
}

// patiently runs clusterctl, which must end by itself within a minute.
func (r *randomFaults) patiently(args ...string) cluster.Result {
	program, err := filepath.Abs(filepath.Join(cmp.Or(r.Bin, cluster.Bin), "clusterctl"))
	if err != nil {
		r.Fatal(err)
	}
	var out, errs bytes.Buffer
	cmd := exec.CommandContext(r.Context(), "timeout", append([]string{"60", program}, args...)...)
	cmd.Stdout, cmd.Stderr, cmd.Env = &out, &errs, append(os.Environ(), "CLUSTERD_LAB="+r.Lab.Name())
	_ = cmd.Run()
	if begun := cmd.ProcessState.ExitCode(); begun == 124 && !strings.Contains(errs.String(), "clusterctl") {
		r.Errorf("clusterctl %s: no end after a minute", strings.Join(args, " "))
	}
	return cluster.Result{Stdout: out.String(), Stderr: errs.String(), Code: cmd.ProcessState.ExitCode()}
}

// rest waits until the machines are as promised, and list-units says so, too.
func (r *randomFaults) rest(round faults.Round, within time.Duration) bool {
	healed := time.Now()
	for {
		seen, err := r.look()
		if err != nil {
			r.Fatal(err)
		}
		passing, lasting := r.book.Judge(round, seen)
		if len(passing) == 0 {
			passing = append(passing, r.listed(seen)...)
		}
		if len(lasting) > 0 || time.Since(healed) > within {
			r.Errorf("after %.1f s: %s", time.Since(r.begun).Seconds(), strings.Join(append(lasting, passing...), "\n"))
			return false
		}
		if len(passing) == 0 {
			r.say("  at rest after %.1f s", time.Since(healed).Seconds())
			r.book.Close(seen)
			return true
		}
		r.BackOff(healed)
	}
}

// look asks every machine what it has.
func (r *randomFaults) look() ([]faults.Seen, error) {
	machines := r.Running()
	seen, errs := make([]faults.Seen, len(machines)), make([]error, len(machines))
	var all sync.WaitGroup
	for i, m := range machines {
		all.Go(func() {
			var out bytes.Buffer
			if _, errs[i] = r.Lab.Shell(r.Context(), m, []string{"bash", "-c", faults.Script}, nil, &out, &out); errs[i] == nil {
				seen[i], errs[i] = faults.Read(m, out.String())
			}
		})
	}
	all.Wait()
	return seen, errors.Join(errs...)
}

// listed compares list-units with what the machines said.
func (r *randomFaults) listed(seen []faults.Seen) []string {
	var lines []string
	for _, u := range r.Units("f-*") {
		for _, s := range u.States {
			if faults.Running(cmp.Or(s.Active, "inactive")) {
				lines = append(lines, fmt.Sprintf("%s %s %s/%s", u.Name, s.Hostname, s.Active, s.Sub))
			}
		}
	}
	slices.Sort(lines)
	if is, listed := faults.List(seen), strings.Join(lines, "\n"); is != listed {
		return []string{"list-units says\n" + listed + "\nand the machines\n" + is}
	}
	return nil
}
