//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/service/replicator/hostsim"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/engine/sim/seeds"
	"github.com/clusterd/clusterd/functional/harness/nextstep"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

var daemonLogs = flag.Bool("daemon-logs", false, "show what the daemons have logged in each case of TestAdvice")

// adviceCase is a paragraph of a file in testdata/advice, whose README.md lists the verbs.
type adviceCase struct {
	title string
	lab   string // the test in functional that runs it; empty: TestAdvice does
	lines []string
	files []txtar.File
}

func adviceCases() []adviceCase { return readCases("testdata/advice/*.txtar") }

func readCases(pattern string) (all []adviceCase) {
	for _, path := range must(filepath.Glob(pattern)) {
		archive := must(txtar.ParseFile(path))
		for paragraph := range strings.SplitSeq(strings.TrimSpace(string(archive.Comment)), "\n\n") {
			lines := strings.Split(paragraph, "\n")
			c := adviceCase{title: strings.TrimPrefix(lines[0], "# "), lines: lines[1:], files: archive.Files}
			if lab, is := strings.CutPrefix(lines[1], "lab "); is {
				c.lab = lab
			}
			all = append(all, c)
		}
	}
	return all
}

// TestAdvice causes problems, runs the commands that status prints for them, and sees each problem
// end or its next step named.
//
//test:slow it simulates a cluster for each case
//test:norace it simulates a cluster for each case
func TestAdvice(t *testing.T) {
	stdin := os.Stdin
	defer func() { os.Stdin = stdin }()
	for _, c := range adviceCases() {
		if c.lab == "" {
			t.Run(c.title, func(t *testing.T) { seeds.Simulation{Live: c.live}.Tell(t, 1, false) })
		}
	}
}

func (c adviceCase) live(t *testing.T, trial seeds.Trial) seeds.Outcome {
	if err := txtar.Write(&txtar.Archive{Files: c.files}, trial.Dir); err != nil {
		t.Fatal(err)
	}
	t.Chdir(trial.Dir)
	o := &operator{simCluster: newSimCluster(t, trial.Dir), placeholders: map[string]string{}}
	if *daemonLogs {
		defer func() { synctest.Wait(); t.Log(o.journal.text.String()) }()
	}
	o.do("stdin", os.DevNull)
	for _, line := range c.lines {
		time.Sleep(typingTime)
		synctest.Wait()
		t.Log("> " + line)
		verb, rest, _ := strings.Cut(line, " ")
		o.do(verb, rest)
	}
	return seeds.Outcome{}
}

const (
	// typingTime passes before each line. It is odd, so that no line coincides with a daemon's timer.
	typingTime = 2*time.Second + 1237*time.Microsecond
	timeout    = 10 * time.Minute
	// effectTime is short, so that no problem ends by a timeout of its own.
	effectTime = 30 * time.Second
)

// operator is the user in a case.
type operator struct {
	*simCluster
	problem      string // words of the one that is being solved
	said         string // by the last command
	placeholders map[string]string
}

func (o *operator) do(verb, rest string) {
	switch verb {
	case "#", "from":
	case "clusterctl", "!":
		o.enter(verb + " " + rest)
	case "dry":
		o.compareDryRun(rest)
	case "problem":
		o.problem = rest
		o.Log(o.awaitStatus("the problem", timeout, func(status string) bool {
			_, found := nextstep.Of(status, o.problem)
			return found
		}))
	case "follow":
		o.follow(rest)
	case "ends":
		o.said = o.awaitStatus("the problem's end", effectTime, func(status string) bool {
			return !strings.Contains(status, o.problem) && !regexp.MustCompile(`and \d+ more`).MatchString(status)
		})
		o.Log(o.said)
	case "&":
		go o.clusterctl(nextstep.Commands(rest)[0]...)
	case "says":
		o.says(regexp.MustCompile(rest))
	case "fill":
		placeholder, value, _ := strings.Cut(rest, " ")
		o.placeholders[placeholder] = value
	case "stdin":
		file := must(os.Open(rest))
		o.Cleanup(func() { file.Close() })
		os.Stdin = file
	case "wait":
		time.Sleep(must(time.ParseDuration(rest)))
	case "m1", "m2", "m3", "m4":
		args := strings.Fields(rest)
		o.machine(verb).suffer(args[0], args[1:])
	default:
		o.suffer(verb, rest)
	}
}

// follow enters commands as status prints them for the problem.
func (o *operator) follow(line string) {
	commands := strings.TrimPrefix(line, "! ")
	pattern, printed := regexp.MustCompile(strings.ReplaceAll(regexp.QuoteMeta(commands), `\*`, `[^ ;,]+`)), ""
	o.awaitStatus("that advice", effectTime, func(status string) bool {
		next, _ := nextstep.Of(status, o.problem)
		printed = pattern.FindString(next)
		return nextstep.Offers(next, printed)
	})
	o.enter(strings.Replace(line, commands, printed, 1))
}

// says checks the last command's output. Each named group of the pattern becomes a placeholder.
func (o *operator) says(pattern *regexp.Regexp) {
	found := pattern.FindStringSubmatch(o.said)
	if found == nil {
		o.Fatal("the command did not say that")
	}
	for i, name := range pattern.SubexpNames() {
		if name != "" {
			o.placeholders[name] = found[i]
		}
	}
}

// enter runs the commands of a line, and confirms their questions. After "!", they must fail.
func (o *operator) enter(line string) {
	for _, args := range nextstep.Commands(line) {
		for i, arg := range args {
			if value, is := o.placeholders[arg]; is {
				args[i] = value
			}
		}
		said, code := o.clusterctl(args...)
		if code != 0 && nextstep.Asks(said) {
			said, code = o.clusterctl(append(args, "--yes")...)
		}
		o.said = said
		o.Logf("%.2000s", said)
		if (code != 0) != strings.HasPrefix(line, "!") {
			o.Fatalf("exit code %d", code)
		}
	}
}

type lockedText struct {
	sync.Mutex
	text []byte
}

func (l *lockedText) Write(p []byte) (int, error) {
	l.Lock()
	defer l.Unlock()
	l.text = append(l.text, p...)
	return len(p), nil
}

func (o *operator) clusterctl(args ...string) (said string, code int) {
	ctx, cancel := context.WithTimeout(o.Context(), timeout)
	defer cancel()
	var out lockedText
	p := cli.NewWithClient(o.admin, args, &out)
	root := newRoot(p)
	root.PersistentPreRun = func(cmd *cobra.Command, _ []string) { p.BeginConsent(cmd) }
	root.SetArgs(args)
	root.SetOut(&out)
	root.SetErr(&out)
	err := root.ExecuteContext(ctx)
	if err != nil {
		fmt.Fprintln(&out, err)
	}
	return string(out.text), cli.ExitCode(err)
}

func (o *operator) awaitStatus(what string, within time.Duration, holds func(status string) bool) string {
	for began := time.Now(); ; time.Sleep(typingTime + time.Since(began)/4) {
		status, code := o.clusterctl("status")
		status, _, _ = strings.Cut(status, "\nEvents:")
		if code == 0 && holds(status) {
			return status
		}
		if time.Since(began) > within {
			o.Fatalf("status does not show %s:\n%s", what, status)
		}
	}
}

// suffer changes the cluster's surroundings.
func (c *simCluster) suffer(verb, rest string) {
	switch verb {
	case "lose-call":
		c.locked(func() { c.lostCall = rest })
	case "lack-call":
		c.locked(func() { c.lackedCall = rest })
	case "one-serves":
		go c.watchOneServes(strings.Fields(rest))
	case "streams-take":
		c.locked(func() { c.streaming = must(time.ParseDuration(rest)) })
	case "report-next-backup":
		go c.reportNextBackup()
	case "restore-registry":
		c.restoreRegistry()
	case "corrupt":
		c.corrupt(rest)
	case "lose-file":
		key := registry.FileKey(must(c.admin.Unit(c.Context(), unit.Name(rest))).Hash)
		must(c.store.Commit(c.Context(), nil, []registry.Op{{Delete: registry.Single(key)}}))
	case "certificate":
		cert, key, err := c.authority.NewSiteCertificate("shop.test", time.Now(), time.Now().Add(must(time.ParseDuration(rest))))
		if err = errors.Join(err, os.WriteFile("shop.pem", append(cert, key...), 0o600)); err != nil {
			c.Fatal(err)
		}
	default:
		c.Fatalf("unknown verb %q", verb)
	}
}

// watchOneServes fails the test if all of some active units are ever reported as not active.
func (c *simCluster) watchOneServes(names []string) {
	reports, active := registry.Prefix(registry.ObservedPrefix), map[string]bool{}
	note := func(rec registry.Record, exists bool) {
		delete(active, rec.Key)
		if exists && slices.Contains(names, filepath.Base(rec.Key)) && must(registry.Decode[registry.Observed](rec)).Serves() {
			active[rec.Key] = true
		}
	}
	first := must(c.store.Range(c.Context(), reports))
	for _, rec := range first.Records {
		note(rec, true)
	}
	for change := range c.store.Watch(c.Context(), reports, first.Revision) {
		for _, e := range change.Events {
			note(e.Record, !e.Deleted)
		}
		if len(active) == 0 && c.Context().Err() == nil {
			c.Errorf("none of %v is active", names)
			return
		}
	}
}

// reportNextBackup stands in for the leader's scheduler, and reports success for the next request.
func (c *simCluster) reportNextBackup() {
	key := registry.Single(registry.BackupScheduleKey)
	for change := range c.store.Watch(c.Context(), key, must(c.store.Range(c.Context(), key)).Revision) {
		for _, e := range change.Events {
			c.put(registry.BackupResultKey, registry.Encode(&registry.BackupResult{Request: must(registry.Decode[registry.BackupSchedule](e.Record)).Request,
				Snapshot: "reported", LastUnixMs: time.Now().UnixMilli(), DueUnixMs: time.Now().AddDate(0, 0, 1).UnixMilli()}))
		}
	}
}

func (c *simCluster) corrupt(key string) {
	value := "\xff\xfe"
	for _, rec := range must(c.store.Range(c.Context(), registry.Single(key))).Records {
		value = string(rec.Value) + value
	}
	c.put(key, []byte(value))
}

// suffer changes a machine.
func (m *simMachine) suffer(verb string, args []string) {
	file := func() string { return filepath.Join(m.disk.Store.Volumes().Dir(args[0]), "rows") }
	var err error
	switch verb {
	case "boots":
		m.boot()
	case "loses-power":
		m.powerOff()
	case "stops-clusterd":
		m.stopClusterd(nil)
	case "kills-clusterd":
		m.stopClusterd(agent.ErrHandover)
	case "starts-clusterd":
		m.startClusterd()
	case "reports":
		m.stopClusterd(agent.ErrHandover)
		m.faults = map[string]string{args[0]: args[1]}
		m.startClusterd()
	case "corrupts-settings":
		m.cluster.corrupt(registry.SettingsKey(m.id))
	case "writes":
		must(m.disk.Store.Volumes().Ensure(args[0]))
		err = m.disk.Write(file(), strings.Join(args[1:], " "), true)
		m.disk.Sync()
	case "has":
		if got := string(must(os.ReadFile(file()))); got != args[1] {
			err = fmt.Errorf("the volume has %q", got)
		}
	case "damages":
		m.disk.Damage(file())
	case "breaks-pool":
		m.disk.Break()
	case "freezes-pool":
		m.disk.SetDelay(hostsim.Frozen)
	case "fills-pool":
		m.disk.Resize(0)
	case "replaces-disk":
		m.disk.SetBack(hostsim.Image{})
	case "fails":
		m.disk.Inject(func(operation, _ string) error { return map[string]error{args[0]: syscall.EIO}[operation] })
	case "hangs":
		m.disk.Freeze(must(time.ParseDuration(args[0])))
	case "recovers":
		m.disk.Inject(nil)
	default:
		err = fmt.Errorf("unknown verb %q", verb)
	}
	if err != nil {
		m.cluster.Fatal(err)
	}
}
