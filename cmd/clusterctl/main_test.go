package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/clusterd/clusterd/agent/volume"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/engine/task/apppurge"
	"github.com/clusterd/clusterd/engine/task/releasequeue"
	"github.com/clusterd/clusterd/engine/task/runner"
	"github.com/clusterd/clusterd/engine/task/volumeoperations"
	"github.com/clusterd/clusterd/functional/testutil/golden/script"
	"github.com/clusterd/clusterd/functional/testutil/seal"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit"
)

func TestMain(m *testing.M) {
	seal.Process("clusterctl", "clusterctl-compose")
	testscript.Main(m, map[string]func(){"clusterctl": mainWithErrorID, "clusterctl-compose": converterMain})
}

// mainWithErrorID is main, and also writes the ID of the error that it printed to the file
// $ERROR_ID: clusterctl itself shows the ID only on a terminal.
func mainWithErrorID() {
	err := executeAndCheckReport(os.Args[1:])
	if _, silent := errors.AsType[cli.ExitStatus](err); err != nil && !silent {
		_ = os.WriteFile(os.Getenv("ERROR_ID"), []byte(api.IDOf(err)), 0o600) // errorID notices a missing file
	}
	os.Exit(cli.ExitCode(err))
}

// TestScripts runs each script against an API of its own over a registry in
// memory. There is no engine and no machine: scripts say themselves what those
// would write.
//
//test:norace it starts programs
func TestScripts(t *testing.T) {
	testscript.Run(t, scriptParams(filepath.Join("testdata", "script")))
}

func scriptParams(dir string) testscript.Params {
	return testscript.Params{
		Dir: dir,
		Setup: func(env *testscript.Env) error {
			c, err := newCluster()
			if err != nil {
				return err
			}
			env.Defer(c.stop)
			env.Values["cluster"] = c
			env.Setenv("SOCKET", c.socket)
			env.Setenv("ERROR_ID", filepath.Join(c.dir, "error"))
			env.Setenv("HOME", env.WorkDir)
			env.Setenv("XDG_CONFIG_HOME", "")
			env.Setenv("GORACE", "atexit_sleep_ms=0") // else each command takes a second with -race
			env.Setenv("CLUSTERCTL_ENDPOINT", "unix://"+c.socket)
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"exits": exits, "errorid": errorID, "message": script.Message("script"),
			"place": assign, "hold": hold, "copy": holdCopy, "lose": lose,
			"obey":     obey,
			"pulled":   pulled,
			"inrun":    inRun,
			"report":   report,
			"pending":  pend,
			"forget":   forget,
			"breakoff": breakoff,
			"notice":   notice,
			"damage":   damage,
			"systemd":  systemd,
			"upgrade":  upgrade,
			"ail":      ail,
			"changing": changing,
			"settle":   settle,
			"finish":   finish,
			"takeback": takeBack,
			"push":     push,
			"oldfleet": oldFleet,
			"overlay":  overlayRecord,
			"run":      runInstances,
			"declare":  declare,
			"json":     checkJSON,
			"control":  makeControl,
		},
	}
}

// exits CODE [ID] COMMAND ARGS... runs a command that must exit with CODE. If clusterctl prints an
// error, it must be of the kind ID.
func exits(ts *testscript.TestScript, neg bool, args []string) {
	var id []string
	if len(args) > 2 && slices.ContainsFunc(api.Kinds(), func(k api.Kind) bool { return string(k.ID) == args[1] }) {
		id, args = args[1:2], slices.Concat(args[:1], args[2:])
	}
	background := ts.Getenv("ERROR_ID")
	defer ts.Setenv("ERROR_ID", background)
	ts.Setenv("ERROR_ID", background+"-exits")
	script.Exits(ts, neg, args)
	errorID(ts, false, id)
}

// errorID is: errorid ID checks the kind of error that a command in the background ended with.
func errorID(ts *testscript.TestScript, neg bool, args []string) {
	got, err := os.ReadFile(ts.Getenv("ERROR_ID"))
	if !errors.Is(err, os.ErrNotExist) {
		ts.Check(errors.Join(err, os.Remove(ts.Getenv("ERROR_ID"))))
	}
	if want := strings.Join(args, " "); (string(got) == want) == neg {
		ts.Fatalf("the error has the ID %q, and the script names %q", got, want)
	}
}

// cluster is a registry in memory with the API over it.
type cluster struct {
	dir, socket string
	store       *mem.Store
	notice      atomic.Value // a string: what operators are to know
	newest      atomic.Value // a string: the digest that all images have at their registry
	stop        func()
}

func newCluster() (*cluster, error) {
	dir, err := os.MkdirTemp("", "clusterctl") // a socket's path must be short
	if err != nil {
		return nil, err
	}
	c := &cluster{dir: dir, socket: filepath.Join(dir, "s"), store: mem.New(mem.Options{})}
	log := slog.New(slog.DiscardHandler)
	mirror := registry.NewCache(c.store, server.CacheRanges(), log)
	served, err := server.New(server.Config{Version: "test", Cluster: "test", Machine: m1, Log: log, Local: local{}, Journal: local{}, Executor: local{}, Past: local{}, Newest: c.ask,
		Volumes: volume.New(c.volumes()), Peers: c, Probe: c.probe})
	if err != nil {
		return nil, err
	}
	authority, err := pki.NewAuthority("test", "cluster", time.Now())
	if err != nil {
		return nil, err
	}
	if err := served.SetControl(&server.Control{Store: releasingStore{c.store}, Cache: mirror, Authority: authority, PeerAuthority: authority, Notice: func() string { s, _ := c.notice.Load().(string); return s }}); err != nil {
		return nil, err
	}
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: c.socket, Net: "unix"})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = mirror.Run(ctx) })
	running.Go(func() { served.Run(ctx) })
	services := served.Services()
	leader := runner.Runner{Env: services.Env, Writer: services.Writer}
	running.Go(func() { volumeoperations.Controller{Runner: leader, Do: services.VolumeTasks}.Run(ctx) })
	running.Go(func() { releasequeue.Task{Runner: leader, Releaser: services.Releaser}.Run(ctx) })
	running.Go(func() { apppurge.Task{Runner: leader, Purger: services.Purger}.Run(ctx) })
	running.Go(func() { _ = served.ServeUnix(ctx, listener) })
	c.stop = func() {
		cancel()
		running.Wait()
		os.RemoveAll(dir)
	}
	c.put(registry.ClusterKey, registry.Encode(&registry.Cluster{Version: 1, Id: "test"}))
	for i, m := range []registry.MachineID{m1, m2} {
		address := "10.0.0." + strconv.Itoa(i+1)
		c.putMachine(m, &registry.Machine{Version: 1, Hostname: "m" + strconv.Itoa(i+1), Address: address,
			Metadata: map[string]string{"region": "eu", "disk": "ssd"}})
		c.put(registry.AliveKey(m), registry.Encode(&registry.Alive{Version: 1, Incarnation: "boot"}))
	}
	return c, nil
}

// local is a machine's systemd in a few words.
type local struct{}

func (local) Journal(ctx context.Context, name unit.Name, o api.JournalOptions, w io.Writer) error {
	if o.Output == "json" {
		now := time.Now()
		for i, run := range []string{"first", "second"} { // one before, and one after what the test did
			fmt.Fprintf(w, `{"__REALTIME_TIMESTAMP":"%d","_SYSTEMD_INVOCATION_ID":"%s","MESSAGE":"%s run of %s"}`+"\n", now.Add(time.Duration(2*i-1)*time.Minute).UnixMicro(), run, run, name)
		}
		return nil
	}
	fmt.Fprintf(w, "journal of %s, lines %d, output %s\n", name, o.Lines, o.Output)
	if o.Follow {
		<-ctx.Done()
	}
	return nil
}

// Entries has one entry, which says what was asked for.
func (local) Entries(_ context.Context, r api.JournalRequest, w io.Writer) error {
	if slices.Contains(r.Units, "nobody.service") {
		return nil
	}
	asked := fmt.Sprintf("%s lines %d %s%s%s%s", strings.Join(r.Units, " "), r.Lines, r.Since, r.Priority, r.Grep, r.Boot)
	_, err := fmt.Fprintf(w, `{"__REALTIME_TIMESTAMP":"1766188800000000","_HOSTNAME":"m1","_SYSTEMD_UNIT":"x.service","_COMM":"sh","_PID":"7","MESSAGE":"%s"}`+"\n", strings.TrimSpace(asked))
	return err
}

func (local) Status(_ context.Context, name unit.Name, w io.Writer) (int, error) {
	fmt.Fprintf(w, "● %s\n     Loaded: loaded\n", name)
	if name == "dead.service" {
		return 3, nil
	}
	return 0, nil
}

func (local) Text(_ context.Context, name unit.Name, w io.Writer) error {
	_, err := fmt.Fprintf(w, "[Unit]\nDescription=%s as its machine has it\n[Service]\nExecStart=/bin/web\n", name)
	return err
}

// Verify complains about the third line if it is the one that this systemd doesn't know.
func (local) Verify(_ context.Context, r api.VerifyRequest, w io.Writer) (int, error) {
	exit := 0
	for _, file := range r.Files {
		if strings.Contains(string(file.File), "TooNew") {
			fmt.Fprintf(w, "warning: %s: Command /bin/x is not executable\n%s:3: Unknown key 'TooNew', ignoring.\n", file.Name, file.Name)
			exit = 1
		}
	}
	return exit, nil
}

func (local) Order(_ context.Context, name unit.Name, o api.Order, w io.Writer) (int, error) {
	switch {
	case name == "away.service":
		return 0, api.NoAnswer("no answer")
	case o.Verb == "show" && slices.Contains(o.Properties, "CanReload"):
		fmt.Fprintf(w, "CanReload=%s\n", map[bool]string{true: "yes", false: "no"}[name == "web.service"])
	case o.Verb == "show":
		fmt.Fprintf(w, "Id=%s\nMainPID=17\n", name)
		for _, other := range o.Also {
			fmt.Fprintf(w, "\nId=%s\nMainPID=17\n", other)
		}
	case o.Verb == "reload" && name != "web.service":
		fmt.Fprintf(w, "Failed to reload %s: Job type reload is not applicable\n", name)
		return 1, nil
	}
	return 0, nil
}

func (local) MachineUsage() (api.Usage, error) { return api.Usage{CPUs: 2}, nil }

func (local) Past(q monitorcalls.UsageQuery) (past monitorcalls.UsageHistory) {
	for i, name := range []unit.Name{"db.service", "web.service"} {
		if len(q.Globs) == 0 || slices.Contains(q.Globs, string(name)) {
			past.Series = append(past.Series, monitorcalls.UsageSeries{Unit: name,
				Samples: []monitorcalls.UsageSample{{Time: time.Now(), Span: q.Since, CPUs: float64(i) / 4, CPUsPeak: 1.5, Memory: 8 << 20, MemoryMean: 6 << 20}}})
		}
	}
	return past
}

func (local) Usage(context.Context) (api.Usage, error) {
	return api.Usage{CPUs: 2, Memory: 3 << 30, MemoryTotal: 4 << 30, Units: []api.UnitUsage{{Unit: "web.service", Memory: 5 << 20, Tasks: 2, Restarts: 1}, {Unit: "db.service", Memory: 6 << 20, Tasks: 3}}}, nil
}

// Exec prints the command and its input, and exits with how many words that has.
func (local) Exec(_ context.Context, name unit.Name, e api.Exec, s *api.Session) (int, error) {
	hangIfAsked(e, s)
	if slices.Contains(e.Argv, "cut-off") { // as when clusterd stops
		return 0, context.Canceled
	}
	fmt.Fprintf(s.Writer(api.FrameOutput), "%s: %q\n", name, e.Argv)
	for e.Stdin {
		kind, data, err := s.Receive()
		if err != nil || kind == api.FrameInput && len(data) == 0 {
			break
		}
		_, _ = s.Writer(api.FrameErrors).Write(data)
	}
	return len(e.Argv), nil
}

func (c *cluster) put(key string, value []byte) {
	if _, err := c.store.Commit(context.Background(), nil, []registry.Op{{Key: key, Value: value}}); err != nil {
		panic(err)
	}
}

// putMachine stores the record of a machine of this release, unless its facts name another.
func (c *cluster) putMachine(id registry.MachineID, m *registry.Machine) {
	number := cmp.Or(version.OfMachine(m), version.Current)
	c.put(registry.MachineKey(id), registry.Encode(number.MarkMachine(m)))
}

func (c *cluster) drop(ranges ...registry.Range) {
	for _, r := range ranges {
		if _, err := c.store.Commit(context.Background(), nil, []registry.Op{{Delete: r}}); err != nil {
			panic(err)
		}
	}
}

// unit waits until the unit's record is there with the target, so that
// scripts can run a command in the background.
func (c *cluster) unit(ts *testscript.TestScript, name unit.Name, target registry.Target) *registry.Unit {
	return c.await(ts, name, target.String(), func(u *registry.Unit) bool { return u.GetTarget() == target })
}

func (c *cluster) await(ts *testscript.TestScript, name unit.Name, what string, is func(*registry.Unit) bool) *registry.Unit {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	var last any = "nothing"
	for {
		snapshot, err := c.store.Range(ctx, registry.Single(registry.UnitKey(name)))
		ts.Check(err)
		if len(snapshot.Records) == 1 {
			u, err := registry.Decode[registry.Unit](snapshot.Records[0])
			ts.Check(err)
			if is(u) {
				return u
			}
			last = u
		}
		watching, stop := context.WithCancel(ctx)
		if _, ok := <-c.store.Watch(watching, registry.Single(registry.UnitKey(name)), snapshot.Revision); !ok || ctx.Err() != nil {
			stop()
			ts.Fatalf("%s did not become %s; last seen: %v", name, what, last)
		}
		stop()
	}
}

// notice TEXT makes control machines tell operators something.
func notice(ts *testscript.TestScript, _ bool, args []string) {
	clusterOf(ts).notice.Store(strings.Join(args, " "))
}

// damage breaks what operators said of machine m2.
func damage(ts *testscript.TestScript, _ bool, _ []string) {
	whole := registry.Encode(&registry.Settings{Cordon: true, Metadata: map[string]string{"rack": "7"}})
	clusterOf(ts).put(registry.SettingsKey(m2), append(whole, "\xff\xfe"...))
}

// systemd gives the first machine a version of systemd.
func systemd(ts *testscript.TestScript, _ bool, args []string) {
	clusterOf(ts).putMachine(m1, &registry.Machine{Version: 1, Hostname: "m1", Address: "10.0.0.1",
		Facts: map[string]string{registry.FactSystemd: args[0]}})
}

// push DIGEST gives images a digest at their registry; without one, that doesn't answer.
func push(ts *testscript.TestScript, _ bool, args []string) {
	clusterOf(ts).newest.Store(strings.Join(args, " "))
}

func (c *cluster) ask(_ context.Context, _ unit.Name, _ []byte) (api.ImageAnswer, error) {
	if digest, _ := c.newest.Load().(string); digest != "" {
		return api.ImageAnswer{Digest: "sha256:" + strings.Repeat(digest, 64)}, nil
	}
	return api.ImageAnswer{}, errors.New("ask for web: registry.test: no connection")
}

func clusterOf(ts *testscript.TestScript) *cluster { return ts.Value("cluster").(*cluster) }

var targets = map[string]registry.Target{"loaded": registry.Target_LOADED, "launched": registry.Target_LAUNCHED, "gone": registry.Target_GONE}

// assign is: place UNIT TARGET waits until the unit is to be that, and assigns
// it to m1 as the engine would.
func assign(ts *testscript.TestScript, _ bool, args []string) {
	c, name := clusterOf(ts), unit.Name(args[0])
	u := c.unit(ts, name, targets[args[1]])
	c.put(registry.AssignmentKey(m1, name), registry.Encode(&registry.Assignment{Version: 1, File: u.GetFile(), Target: u.GetTarget(), Generation: u.GetGeneration()}))
}

// hold VOLUME UNIT... gives machine m1 a volume with the data of these units.
func hold(ts *testscript.TestScript, _ bool, args []string) {
	clusterOf(ts).makeVolume(ts, args[0])
	volume := &registry.Volume{Version: 1, Units: args[1:], SizeBytes: 3 << 30}
	clusterOf(ts).put(registry.VolumeKey(m1, args[0]), registry.Encode(volume))
}

// lose cuts the power of machine m1.
func lose(ts *testscript.TestScript, _ bool, _ []string) {
	clusterOf(ts).drop(registry.Single(registry.AliveKey(m1)))
}

// report UNIT TARGET ACTIVE SUB [RESULT STATUS] writes what machine m1 saw once
// the unit was to be TARGET.
func report(ts *testscript.TestScript, _ bool, args []string) {
	c, name := clusterOf(ts), unit.Name(args[0])
	u := c.unit(ts, name, targets[args[1]])
	o := &registry.Observed{Version: 1, Load: "loaded", Active: args[2], Sub: args[3], Result: "success", Incarnation: "boot", Generation: u.GetGeneration(), File: u.GetFile()}
	if len(args) == 6 {
		status, err := strconv.Atoi(args[5])
		ts.Check(err)
		o.Result, o.ExitStatus = args[4], int32(status)
	}
	c.put(registry.ObservedKey(m1, name), registry.Encode(o))
}

// ail is: ail UNIT HEALTH [REASON] says what the check of an active unit's container says.
func ail(ts *testscript.TestScript, _ bool, args []string) {
	c, name := clusterOf(ts), unit.Name(args[0])
	u := c.unit(ts, name, registry.Target_LAUNCHED)
	o := &registry.Observed{
		Version: 1, Load: "loaded", Active: "active", Sub: "running", Result: "success", Incarnation: "boot", Generation: u.GetGeneration(), File: u.GetFile(),
		Health: args[1], HealthReason: strings.Join(args[2:], " "),
	}
	c.put(registry.ObservedKey(m1, name), registry.Encode(o))
}

// changing UNIT... waits until the units have another version that has yet to settle.
func changing(ts *testscript.TestScript, _ bool, args []string) {
	for _, arg := range args {
		clusterOf(ts).await(ts, unit.Name(arg), "another version", func(u *registry.Unit) bool { return u.GetRollout().GetBefore() != nil })
	}
}

// settle UNIT... ends rollouts well, as the engine would.
func settle(ts *testscript.TestScript, _ bool, args []string) {
	c := clusterOf(ts)
	for _, arg := range args {
		u := c.unit(ts, unit.Name(arg), registry.Target_LAUNCHED)
		u.Rollout = nil
		c.put(registry.UnitKey(unit.Name(arg)), registry.Encode(u))
	}
}

// finish UNIT says that a job has had its run, as the engine would.
func finish(ts *testscript.TestScript, _ bool, args []string) {
	c, name := clusterOf(ts), unit.Name(args[0])
	u := c.unit(ts, name, registry.Target_LAUNCHED)
	u.Finished = u.Generation
	c.put(registry.UnitKey(name), registry.Encode(u))
}

// takeBack is: takeback 'CULPRIT: CAUSE' UNIT... gives units the version before, as the
// engine would.
func takeBack(ts *testscript.TestScript, _ bool, args []string) {
	c := clusterOf(ts)
	for _, arg := range args[1:] {
		u := c.unit(ts, unit.Name(arg), registry.Target_LAUNCHED)
		failed := &registry.Rollout{Generation: u.Generation, Failed: args[0], Number: registry.Present(u).GetNumber()}
		culprit, cause, _ := strings.Cut(args[0], ": ")
		failed.Failure = &registry.RolloutFailure{Unit: culprit, Cause: cause}
		registry.AddVersion(u, u.Rollout.Before)
		u.Generation, u.Rollout, u.ChangedUnixMs = u.Generation+1, failed, time.Now().UnixMilli()
		c.put(registry.UnitKey(unit.Name(arg)), registry.Encode(u))
	}
}

// pend is: pending UNIT TARGET TEXT says that the unit fits nowhere.
func pend(ts *testscript.TestScript, _ bool, args []string) {
	c, name := clusterOf(ts), unit.Name(args[0])
	u := c.unit(ts, name, targets[args[1]])
	c.put(registry.PendingKey(name), registry.Encode(&registry.Pending{Version: 1, Generation: u.GetGeneration(), Text: args[2],
		Refusals: []*registry.Refusal{{Rule: "metadata", Detail: "lacks region=us", Machines: []string{string(m1), string(m2)}}}}))
}

// forget UNIT... waits until the units are to be gone, and forgets them.
func forget(ts *testscript.TestScript, _ bool, args []string) {
	c := clusterOf(ts)
	for _, arg := range args {
		name := unit.Name(arg)
		c.unit(ts, name, registry.Target_GONE)
		c.drop(registry.Single(registry.UnitKey(name)), registry.Single(registry.AssignmentKey(m1, name)), registry.Single(registry.ObservedKey(m1, name)), registry.Single(registry.PendingKey(name)))
	}
}

// breakoff sends an interrupt to the command that runs in the background, once
// it has asked for a unit: breakoff UNIT TARGET.
func breakoff(ts *testscript.TestScript, _ bool, args []string) {
	clusterOf(ts).unit(ts, unit.Name(args[0]), targets[args[1]])
	for _, cmd := range ts.BackgroundCmds() {
		ts.Check(cmd.Process.Signal(os.Interrupt))
	}
}
