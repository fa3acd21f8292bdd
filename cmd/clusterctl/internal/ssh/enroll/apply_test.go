package enroll

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/contexts"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
	"github.com/clusterd/clusterd/cmd/internal/siterestore"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/exitcause"
)

// world models three servers and a client. The scripts themselves run in the lab's tests.
type world struct {
	t  *testing.T
	mu sync.Mutex

	servers  map[string]*server
	created  int             // clusters
	context  string          // the client's cluster
	logins   map[string]bool // in its configuration
	tokens   int             // not spent
	closed   string          // an address that gets no packets
	warnings []string
	upAt     time.Time // of the networks
	restores bool
	finished int // restores that have got to their volumes

	hasCertificate, addsWorkers, keepsFirewall bool

	// fuse counts down before and after each effect. At 0, the command is interrupted.
	fuse      int
	interrupt func()
}

type server struct {
	*world
	name, cluster string
	has           map[string]string // lines of the probes, and other state
	clock         time.Duration
	fails         string // a part of the scripts that fail
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, servers: map[string]*server{}, logins: map[string]bool{}}
	for _, name := range []string{"a", "b", "c"} {
		w.servers[name] = &server{world: w, name: name, has: map[string]string{"lacks": "restic"}}
	}
	return w
}

// add is the command, for machines such as "abc".
func (w *world) add(names string) error {
	ctx, cancel := context.WithCancel(w.t.Context())
	defer cancel()
	w.interrupt = cancel
	r := Request{Cluster: w.context,
		Packages: sshhost.Packages{{Path: "doc.go", Version: "0.6.1", Arch: "amd64", Format: "deb"}}}
	r.Listed, _ = w.Machines(ctx)
	if w.restores {
		agree := func(context.Context, siterestore.Backup) error { return nil }
		r = Request{Packages: r.Packages, Restore: &Restore{Agree: agree}}
	}
	r.Worker = w.addsWorkers
	r.KeepFirewall = w.keepsFirewall
	if !w.hasCertificate {
		r.Operator = "ann-laptop"
	}
	for name := range strings.SplitSeq(names, "") {
		m := fresh(name)
		m.Shell, m.Login.SudoPassword = w.servers[name], true
		r.Machines = append(r.Machines, m)
	}
	if err := Inspect(ctx, r, w); err != nil {
		return err
	}
	p, err := NewPlan(r)
	if err != nil {
		return err
	}
	if err := p.TryPaths(ctx, w, w); err != nil {
		return err
	}
	err = p.Apply(ctx, w, w)
	backup, isOpen := p.Restored()
	if err != nil || !isOpen {
		return err
	}
	if !backup.HasSurvivors {
		w.t.Error("the survivors are forgotten, so their volumes would be replaced")
	}
	w.finished++
	return p.EndRestore(ctx)
}

func (w *world) effect(ctx context.Context, do func()) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	burn := func() {
		if w.fuse--; w.fuse == 0 {
			w.interrupt()
		}
	}
	if burn(); ctx.Err() == nil {
		do()
		burn()
	}
	return ctx.Err()
}

func (s *server) Run(ctx context.Context, script string, stdin []byte) (out string, err error) {
	time.Sleep(time.Duration(s.name[0]) * time.Millisecond) // a fixed order, in synctest's time
	if lost := s.effect(ctx, func() { out, err = s.interpret(script, string(stdin)) }); lost != nil {
		return "", lost
	}
	return out, err
}

func (s *server) interpret(script, stdin string) (string, error) {
	is := func(part string) bool { return strings.Contains(script, part) }
	switch enters := is("clusterd init") || is("clusterd join"); {
	case is("secret"):
		s.t.Errorf("a token is in a script: %s", script)
	case s.fails != "" && is(s.fails):
		return "", &sshhost.ScriptError{Stderr: "broken"}
	case is("boot_id"), script == inspectScript:
		return s.describe(), nil
	case is("/proc/locks"):
	case is(siterestore.Command):
		if is(restoreFile) {
			s.created++
			s.cluster = "saved"
			s.has["control"] = ""
			s.has["restoring"] = strings.Split(script, "'")[1]
		}
		// As clusterd does, it looks for survivors only before the restore.
		return fmt.Sprintf(`{"cluster": "saved", "hasSurvivors": %t}`, s.cluster == ""), nil
	case is("rm -f " + restoreFile):
		delete(s.has, "restoring")
	case is("sha256sum"):
		s.has["upload"] = ""
	case is("--install"):
		delete(s.has, "upload")
		s.has["installed"] = "0.6.1"
	case is("apt-get"):
		delete(s.has, "lacks")
	case is("ufw allow"):
		s.has["open"] = ""
	case is("clusterd operator"):
		if _, control := s.has["control"]; control {
			return "Y2VydA==\na2V5\nY2E=", nil
		}
	case is("--get-zone-of-interface"):
		return "filter ufw", nil
	case is("/dev/tcp"):
		return s.world.Run(s.t.Context(), "", script)
	case is(pendingFile + ".new"):
		s.has["pending"] = strings.Split(script, "'")[1]
	case enters && s.cluster != "":
		return "", &sshhost.ScriptError{Code: int(exitcause.AlreadyJoined)}
	case is("clusterd init"):
		s.created++
		s.cluster, s.has["control"] = "of-"+s.name, ""
	case is("clusterd join"):
		s.tokens--
		s.cluster = strings.TrimPrefix(stdin, "secret ")
	case is(startScript) && s.cluster != "":
		s.has["service"] = "active"
	case is("rm -f " + pendingFile):
		delete(s.has, "pending")
	default:
		s.t.Errorf("%s can't run: %s", s.name, script)
	}
	return "", nil
}

func (s *server) describe() string {
	text := fmt.Sprintf("id %s\nmachine %[1]s\nhostname %s\ncluster %s\ntime %d\nsystemd 257\narch amd64\nformat deb\nfree 9999999\nfirewall ufw\n",
		idOf(s.name), s.name, s.cluster, time.Now().Add(s.clock).Unix())
	for key, value := range s.has {
		text += key + " " + value + "\n"
	}
	return text
}

func (w *world) Connect(ctx context.Context, id string, members []*Machine, credentials *contexts.Credentials) error {
	return w.effect(ctx, func() {
		if credentials != nil && w.hasCertificate {
			w.t.Error("the client gets a second certificate")
		}
		if credentials == nil && !w.hasCertificate {
			w.t.Error("the client connects without a certificate")
		}
		w.hasCertificate = true
		w.context = id
		for _, m := range members {
			w.logins[m.Hostname] = true
		}
	})
}

func (w *world) Machines(ctx context.Context) (all []api.Machine, err error) {
	err = w.effect(ctx, func() {
		for name, s := range w.servers {
			m := listed(name)
			if _, control := s.has["control"]; control {
				m.Gate = ipOf(name) + ":7422"
			}
			if s.cluster == w.context && s.has["service"] == "active" {
				all = append(all, m)
			}
		}
	})
	return all, err
}

func (w *world) Token(ctx context.Context, _ time.Duration, _ bool) (string, error) {
	return "secret " + w.context, w.effect(ctx, func() { w.tokens++ })
}

func (w *world) Run(_ context.Context, _ registry.MachineID, script string) (string, error) {
	if strings.Contains(script, w.closed) {
		return w.closed, nil
	}
	return "", nil
}

func (w *world) Step(*Machine, string) {}

func (w *world) Warn(text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.warnings = append(w.warnings, text)
}

// finishes runs the command, after which there must be one complete cluster.
func (w *world) finishes(names, after string) {
	w.t.Helper()
	if err := w.add(names); err != nil || w.created != 1 || len(w.logins) != 3 {
		w.t.Fatalf("%s: add %s: %v; %d clusters, logins %v", after, names, err, w.created, w.logins)
	}
	for name, s := range w.servers {
		has := strings.TrimPrefix(strings.Join(slices.Sorted(maps.Keys(s.has)), " "), "control ")
		if s.cluster != w.context || has != "installed open service" {
			w.t.Fatalf("%s: add %s: %s is in cluster %q, and has: %s", after, names, name, s.cluster, has)
		}
	}
}

func TestInterruptedAtEveryStep(t *testing.T) {
	for _, c := range []struct{ name, before, interrupted, between, last string }{
		{"the same command", "", "abc", "", "abc"},
		{"another order", "", "abc", "", "cba"},
		{"the slowest machine creates", "", "cab", "", "abc"},
		{"a machine more", "", "ab", "", "cba"},
		{"the first machine is left out", "", "abc", "cb", "bac"},
		{"the first machine alone", "", "abc", "a", "bc"},
		{"one, then two more", "a", "bc", "", "cb"},
	} {
		synctest.Test(t, func(t *testing.T) {
			for point, done := 1, false; !done; point++ {
				w := newWorld(t)
				if c.before != "" {
					_ = w.add(c.before)
				}
				w.fuse = point
				err := w.add(c.interrupted)
				if done = w.fuse > 0; done != (err == nil) {
					t.Fatalf("%s, point %d: %v", c.name, point, err)
				}
				if done && (point < 40 || w.tokens != 0) {
					t.Fatalf("%s: %d points, and %d tokens are left", c.name, point, w.tokens)
				}
				if w.fuse = 0; c.between != "" {
					_ = w.add(c.between) // it may be refused
				}
				w.finishes(c.last, fmt.Sprint(c.name, ", point ", point))
			}
		})
	}
}

func TestARestoreIsInterruptedAtEveryStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for point := 1; ; point++ {
			w := newWorld(t)
			w.restores = true
			w.fuse = point
			err := w.add("ab")
			isDone := w.fuse > 0
			w.fuse = 0
			w.finishes("cba", fmt.Sprint("point ", point))
			if w.context != "saved" || w.finished == 0 {
				t.Fatalf("point %d: the cluster is %s, and its volumes were restored %d times", point, w.context, w.finished)
			}
			if isDone && (err != nil || w.finished != 1) {
				t.Fatalf("without an interruption: %v; the volumes were restored %d times", err, w.finished)
			}
			if isDone {
				return
			}
		}
	})
}

func TestInterruptedAgainAndAgain(t *testing.T) {
	orders := []string{"abc", "cb", "bca", "b", "cab"}
	synctest.Test(t, func(t *testing.T) {
		for seed := range 53 {
			w := newWorld(t)
			for i, names := range orders {
				if w.fuse = 30 + seed*(7*i+1)%53; w.created > 0 || len(names) == 3 {
					_ = w.add(names)
				}
			}
			w.fuse = 0
			w.finishes("cba", fmt.Sprint("seed ", seed))
		}
	})
}

func TestAFailedStepIsNamedAndRepeated(t *testing.T) {
	for script, want := range map[string]string{
		"sha256sum":     "b: install clusterd 0.6.1: broken",
		"ufw allow":     "b: open in ufw: ",
		"clusterd join": "b: join the cluster at 192.0.2.2: broken",
		startScript:     "b: start clusterd, also at each boot: broken",
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			w.servers["b"].fails = script
			if err := w.add("abc"); !strings.HasPrefix(fmt.Sprint(err), want) {
				t.Errorf("got %v, want %s", err, want)
			}
			w.servers["b"].fails = ""
			w.finishes("bca", want)
		})
	}
}

func TestAMissingResticIsAWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.servers["b"].fails = "--no-install-recommends"
		if err := w.add("abc"); err != nil || len(w.warnings) != 1 || !strings.Contains(w.warnings[0], "Backup= needs restic") {
			t.Errorf("got %v, with the warnings %q", err, w.warnings)
		}
	})
}

func TestAWrongClockChangesNoMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.servers["b"].clock, w.servers["c"].clock = time.Hour, -time.Hour
		if err := w.add("abc"); strings.Count(fmt.Sprint(err), "its clock differs") != 2 || len(w.servers["a"].has) != 1 {
			t.Errorf("got %v, and a has %v", err, w.servers["a"].has)
		}
	})
}

func TestNoMachineJoinsOverAClosedPath(t *testing.T) {
	for _, c := range []struct {
		name, before, adds, closed, from string
		worker, keepFirewall, installs   bool
	}{
		{name: "a firewall is opened first", adds: "ab", closed: "192.0.2.2:7423", from: "a", installs: true},
		{name: "no step opens it", adds: "ab", closed: "192.0.2.2:7428", from: "a", keepFirewall: true},
		{name: "a member's gate", before: "a", adds: "b", closed: "192.0.2.1:7422", from: "b"},
		{name: "an ordinary member", before: "ac", adds: "b", closed: "192.0.2.3:7428", from: "b"},
		{name: "the way back", before: "a", adds: "b", closed: "192.0.2.2:7421", from: "a", installs: true},
		{name: "a worker", before: "a", adds: "b", closed: "192.0.2.2:7428", from: "a", worker: true, installs: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			if c.before != "" {
				_ = w.add(c.before)
			}
			created := w.created
			w.closed = c.closed
			w.addsWorkers = c.worker
			w.keepsFirewall = c.keepFirewall
			want := c.from + " gets no answer from " + c.closed + "\nopen 7421/tcp"
			err := w.add(c.adds)
			if !strings.Contains(fmt.Sprint(err), want) || w.servers["b"].cluster != "" || w.created != created {
				t.Errorf("%s: got %v, and %d clusters", c.name, err, w.created)
			}
			if _, installs := w.servers["b"].has["installed"]; installs != c.installs {
				t.Errorf("%s: b has %v", c.name, w.servers["b"].has)
			}
			w.closed = ""
			w.addsWorkers = false
			w.keepsFirewall = false
			w.finishes("cba", want)
		})
	}
}

func (w *world) Starting(context.Context, registry.MachineID) error {
	if time.Now().Before(w.upAt) {
		return errors.New("no tunnel")
	}
	return nil
}

func TestTheNetworksOfANewMachineAreAwaited(t *testing.T) {
	for _, c := range []struct {
		name, adds   string
		starts, want time.Duration
		warns        bool
	}{
		{"they are up", "b", 0, 0, false},
		{"they are slow", "b", 20 * time.Second, 20 * time.Second, false},
		{"they never start", "b", time.Hour, time.Minute, true},
		{"no machine is new", "a", time.Hour, 0, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			_ = w.add("a")
			began := time.Now()
			w.upAt = began.Add(c.starts)
			err := w.add(c.adds)
			took, warns := time.Since(began).Truncate(5*time.Second), strings.Contains(fmt.Sprint(w.warnings), "no tunnel")
			if err != nil || took != c.want || warns != c.warns {
				t.Errorf("%s: got %v after %v, with the warnings %q", c.name, err, took, w.warnings)
			}
		})
	}
}

func TestWorkersGetNoKeys(t *testing.T) {
	s := newScene()
	s.client("c")
	for _, s.Worker = range []bool{false, true} {
		if p, err := NewPlan(s.Request); err != nil || strings.Contains(p.String(), "a, b may get the cluster's keys") == s.Worker {
			t.Errorf("worker %t: got %v\n%v", s.Worker, err, p)
		}
	}
}
