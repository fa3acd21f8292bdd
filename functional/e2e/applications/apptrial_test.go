package applications

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/v1"

	"github.com/clusterd/clusterd/functional/harness/apps"
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/harness/workloads"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

var appSteps = flag.String("app-steps", "", "a regular expression for the steps of TestApp… besides the deployment with copies")

const (
	appSiteAddress = "10.77.0.100"
	appVariables   = "PASSWORD=correct-horse\nADDRESS=10.77.0.101\n" +
		"CLIENTS=10.77.0.0/24,10.77.0.13,10.77.0.14\n" // a witness is inside the cluster, so it has to be named
	appWriteEvery = 2 * time.Second
)

// judgeProject runs the clients on the application's network. Sites are called as from outside.
const judgeProject = `name: judge
services:
  client:
    image: clients:1
    env_file: .env
    working_dir: /judge
    volumes: ["/srv/judge:/judge"]
    extra_hosts: ["app.example.test:` + appSiteAddress + `"]
    deploy: {placement: {constraints: [node.hostname == %s]}}
networks:
  default: {name: %s_default, external: true}
`

// appTrial is an application in a lab of its own.
type appTrial struct {
	*cluster.Cluster
	application
	// servers run the application. The witness has the clients and the backups, and never fails.
	servers []string
	witness string
	// project is a copy of the application's directory.
	project string
	images  map[string]v1.Image // by their first references
	judge   *apps.Judge
	ledger  apps.Ledger
	lost    int // acknowledged writes that no promise covered, so far
	// lastWrite is the result of the client that writes through all steps.
	lastWrite atomic.Pointer[error]

	admitted      []int  // the ports that the test has opened in the servers' firewalls
	formerPrimary string // the machine that is back from the power cut
}

func (app application) goesThrough(t *testing.T, steps []appStep) {
	cluster.TakeTurn(t)
	a := app.boot(t)
	defer func() {
		if t.Failed() {
			t.Log(a.Try("status"), a.Try("list-units"), a.Try("events", "--lines=40"))
			t.Log(a.Try("journal", "--lines=60", app.allUnits()))
		}
	}()
	visitor := &workloads.SampledVisitor{Host: "app.example.test", LastResult: func() error { return *a.lastWrite.Load() }}
	a.lastWrite.Store(new(error))
	chosen := regexp.MustCompile(*appSteps)
	for i, step := range steps {
		if i > 0 && step.name != protectStep.name && !chosen.MatchString(step.name) {
			continue
		}
		t.Logf("step: %s", step.name)
		begun := time.Now()
		lostBefore := a.lost
		step.do(a)
		if i == 0 { // it has started the visitor
			defer workloads.SampleSideBySide(a.Cluster, visitor)()
		}
		a.agrees(a.isWhole, a.statusVerdict)
		a.opensOnlyItsOwnPorts()
		t.Logf("%s, %s: took %.0f s, away for %.0f s, lost %d writes", app.name, step.name,
			time.Since(begun).Seconds(), a.ledger.LongestGap(begun).Seconds(), a.lost-lostBefore)
	}
}

func (app application) boot(t *testing.T) *appTrial {
	if app.unit == "" {
		needs.Program(t, "debootstrap", "debootstrap")
	}
	count := max(3, len(app.peers)+2) // a member needs a free machine to move to
	if app.oneServer {
		count = 1
	}
	options := cluster.Servers(lab.Options{Name: cmp.Or(app.labName, app.name), Machines: count + 1})
	options.Machine.Profile = cmp.Or(app.profile, lab.UFW)
	if app.profile == noProfile {
		options.Machine.Profile = ""
	}
	c := cluster.Boot(t, options)
	a := &appTrial{Cluster: c, application: app, images: map[string]v1.Image{}}
	machines := c.Running()
	a.servers = machines[:count]
	a.witness = machines[count]
	a.project = filepath.Join(t.TempDir(), app.name)
	a.Check(os.CopyFS(a.project, os.DirFS(filepath.Join("functional/harness/apps", app.name))))
	a.Ctl("machine", "cordon", a.witness)
	if app.unit != "" {
		return a
	}
	a.writeFile(".env", appVariables)
	for _, found := range imageLine.FindAllStringSubmatch(a.readFile("compose.yaml"), -1) {
		testimages.Publish(a.Cluster, found[1], a.image(found[1]))
	}
	return a
}

// allUnits is a pattern for the units of the application.
func (app application) allUnits() string { return cmp.Or(app.unit, app.name+"-*") }

var imageLine = regexp.MustCompile(`image: (\S+)`)

func (a *appTrial) readFile(name string) string {
	text, err := os.ReadFile(filepath.Join(a.project, name))
	a.Check(err)
	return string(text)
}

func (a *appTrial) writeFile(name, text string) {
	a.Check(os.WriteFile(filepath.Join(a.project, name), []byte(text), 0o644))
}

func (a *appTrial) image(reference string) v1.Image {
	if a.images[reference] == nil {
		a.images[reference] = testimages.BuildApp(a.Cluster, reference)
	}
	return a.images[reference]
}

// startClients starts their container, which needs the application's network.
func (a *appTrial) startClients() {
	testimages.Publish(a.Cluster, "clients:1", a.image("clients:1"))
	a.giveJudgeFiles(a.name)
	files := map[string]string{"compose.yaml": fmt.Sprintf(judgeProject, a.witness, a.name), ".env": appVariables}
	a.Ctl("machine", "uncordon", a.witness)
	a.Ctl("apply", "--yes", a.DirWith(files))
	a.Ctl("machine", "cordon", a.witness)
}

// giveJudgeFiles brings the judge of an application's directory to the witness.
func (a *appTrial) giveJudgeFiles(dir string) {
	a.giveJudgeFile("judging.py", "judging.py")
	a.giveJudgeFile("judge.py", dir+"/judge.py")
}

// giveJudgeFile brings a file below apps/ to the witness, under a name.
func (a *appTrial) giveJudgeFile(name, file string) {
	text, err := os.ReadFile("functional/harness/apps/" + file)
	a.Check(err)
	a.giveJudge(name, string(text))
}

func (a *appTrial) giveJudge(name, text string) {
	a.Pipe(a.witness, []byte(text), "mkdir -p /srv/judge; cat >/srv/judge/"+name)
}

// inBackground runs a function until the test ends.
func (a *appTrial) inBackground(run func(context.Context)) {
	var running sync.WaitGroup
	running.Go(func() { run(a.Context()) })
	a.Cleanup(running.Wait)
}

func (a *appTrial) startJudge() *apps.Judge {
	if a.unit != "" {
		return a.startJudgeBy("cd /srv/judge; " + strings.ReplaceAll(appVariables, "\n", " ") + "exec python3 judging.py")
	}
	return a.startJudgeBy("exec nsrun exec -i $(nsrun ps -q) python3 judging.py") // the only container
}

// startJudgeBy runs a script on the witness, which answers as judging.py does.
func (a *appTrial) startJudgeBy(script string) *apps.Judge {
	stdin, requests, err := os.Pipe()
	a.Check(err)
	answers, stdout := io.Pipe()
	a.inBackground(func(ctx context.Context) {
		defer stdin.Close()
		context.AfterFunc(ctx, func() { _ = errors.Join(requests.Close(), answers.Close()) })
		var stderr strings.Builder
		code, err := a.Lab.Shell(ctx, a.witness, []string{"sh", "-c", script}, stdin, stdout, &stderr)
		if ctx.Err() == nil {
			a.Errorf("the judge has ended: exit code %d, %v: %s", code, err, &stderr)
		}
		stdout.Close()
	})
	return apps.NewJudge(requests, answers)
}

// keepWriting has a second client write through all steps.
func (a *appTrial) keepWriting() {
	writer := a.startJudge()
	a.inBackground(func(ctx context.Context) {
		for tick := time.Tick(appWriteEvery); ctx.Err() == nil; <-tick {
			_, err := a.ledger.Write(writer.Write)
			a.lastWrite.Store(&err)
		}
	})
}

// works is the client's verdict: the application takes a write, and has all promised data.
func (a *appTrial) works() error {
	before := time.Now()
	if _, err := a.ledger.Write(a.judge.Write); err != nil {
		return err
	}
	stored, err := a.judge.Read()
	if err != nil {
		return err
	}
	a.lost, err = a.ledger.Check(stored, before)
	return err
}

func (a *appTrial) isWhole() error {
	if err := a.judge.Whole(); err != nil {
		return err
	}
	return a.works()
}

// statusVerdict is the cluster's verdict.
func (a *appTrial) statusVerdict() error {
	status, err := workloads.ReadStatus(a.Cluster)
	a.discardLeftWrites(status.Problems)
	return errors.Join(err, status.Problems.Verdict())
}

// exitedWithZero is the verdict of a command that has succeeded.
func exitedWithZero() error { return nil }

// startedUnits is the verdict of a command that waits only for the start of units. It claims that
// the application works once status reports no work in progress.
func (a *appTrial) startedUnits() error {
	status, err := workloads.ReadStatus(a.Cluster)
	if slices.ContainsFunc(status.Problems, func(p apps.Problem) bool { return p.Undecided }) {
		return status.Problems.Verdict()
	}
	return err
}

// agrees waits until both verdicts are good, and fails if they differ for too long before that.
func (a *appTrial) agrees(client, status func() error) {
	a.Helper()
	var comparison apps.Comparison
	a.Eventually("the application works, and the cluster says so", cluster.RecoveryLimit, func() (string, bool) {
		sample := apps.Sample{At: time.Now(), Cluster: status(), Client: client()}
		good, err := comparison.Add(sample)
		a.Check(err)
		if !good {
			cluster.Pause(a.Cluster, appWriteEvery) // clients are costly
		}
		return fmt.Sprintf("client: %v\ncluster: %v", sample.Client, sample.Cluster), good
	})
}

// runs runs clusterctl in the project, expects an exit code, and returns all output.
func (a *appTrial) runs(code int, args ...string) string {
	a.Helper()
	r := a.TryIn(a.project, args...)
	a.Logf("clusterctl %s\n%s%s", strings.Join(args, " "), r.Stdout, r.Stderr)
	if r.Code != code {
		a.Fatalf("got the exit code %d, want %d", r.Code, code)
	}
	return r.Stdout + r.Stderr
}

// succeeds runs a command whose success claims that the application works.
func (a *appTrial) succeeds(args ...string) {
	a.Helper()
	a.runs(0, args...)
	a.agrees(a.works, exitedWithZero)
}
