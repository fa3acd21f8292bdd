package server

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit"
)

// withB adds a machine B that isn't a control machine. Its operator
// certificate, once there, is in dir.
func (r *rig) withB() (client *api.Client, dir string) {
	r.t.Helper()
	socket, dir := r.serveB()
	return r.dial(socket, nil), dir
}

// serveB starts B, which knows these control machines, too.
func (r *rig) serveB(others ...string) (socket, dir string) {
	r.t.Helper()
	dir = r.t.TempDir()
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(r.ctx)
	r.t.Cleanup(func() { cancel(); running.Wait() })
	_, socket, tcp := serve(r.t, ctx, &running, Config{
		Version: "test", Cluster: testCluster, Machine: machineB, Credentials: r.credentials(pki.Machine, string(machineB)), Local: fakeLocal{"B"}, Executor: fakeExecutor{"B"},
		Past: fakePast{"web.service"},
		Forward: Forward{
			Endpoints: func() []string { return append(append([]string{"127.0.0.1:1"}, others...), r.tcp) },
			CA:        filepath.Join(dir, "ca.crt"), Certificate: filepath.Join(dir, "operator.crt"), Key: filepath.Join(dir, "operator.key"),
		},
	})
	r.machine(machineB, "beta", tcp)
	r.alive(machineB)
	return socket, dir
}

func TestJournalAndStatusComeFromTheUnitsMachine(t *testing.T) {
	r := newRig(t)
	r.withB()
	r.mustSubmit(web, api.TargetLaunched, "here.service", "there.service", "both.service", "broken.service", "nowhere.service")
	r.assign(machineA, "here.service", registry.Target_LAUNCHED)
	r.assign(machineB, "there.service", registry.Target_LAUNCHED)
	r.assign(machineB, "broken.service", registry.Target_LAUNCHED)
	r.assign(machineA, "both.service", registry.Target_LAUNCHED)
	r.assign(machineB, "both.service", registry.Target_LAUNCHED)
	var out bytes.Buffer
	journal := func(name, machine string) (string, error) {
		out.Reset()
		err := r.client.Journal(r.ctx, unit.Name(name), registry.MachineID(machine), api.JournalOptions{Lines: 7, Output: "cat"}, &out)
		return out.String(), err
	}
	status := func(name, machine string) (string, int, error) {
		out.Reset()
		exit, err := r.client.Status(r.ctx, unit.Name(name), registry.MachineID(machine), &out)
		return out.String(), exit, err
	}
	for _, test := range []struct{ name, machine, want string }{
		{"here.service", "", "journal of here.service on A, lines 7 output \"cat\"\n"},
		{"there.service", "", "journal of there.service on B, lines 7 output \"cat\"\n"},
		{"both.service", "beta", "journal of both.service on B, lines 7 output \"cat\"\n"},
	} {
		if got, err := journal(test.name, test.machine); err != nil || got != test.want {
			t.Errorf("journal of %s: %q, %v", test.name, got, err)
		}
	}
	for _, test := range []struct {
		name, machine string
		exit          int
		want          string
	}{
		{"both.service", "", api.ExitUsage, "on-aaaaaaaa-bbbbbbbb alpha beta"},
		{"here.service", "beta", api.ExitUnknown, "not-on-machine-bbbbbbbb alpha"},
		{"here.service", "nobody", api.ExitUnknown, "no-such-machine"},
		{"nowhere.service", "", api.ExitFailed, "on-no-machine-its-target"},
		{"nobody.service", "", api.ExitUnknown, "not-in-registry"},
		{"broken.service", "", api.ExitFailed, "is-broken"},
	} {
		if _, err := journal(test.name, test.machine); api.ExitCode(err) != test.exit || !golden.Matches(t, err, test.want) {
			t.Errorf("journal of %s: exit %d, %v, want %s", test.name, api.ExitCode(err), err, test.want)
		}
	}
	if got, exit, err := status("there.service", ""); err != nil || exit != api.ExitInactive || got != "status of there.service on B\n" {
		t.Errorf("status: %q, exit %d, %v", got, exit, err)
	}
	if got, exit, err := status("both.service", ""); err != nil || exit != api.ExitInactive ||
		!strings.Contains(got, "alpha (alive)\nstatus of both.service on A\n") || !strings.Contains(got, "beta (alive)\nstatus of both.service on B\n") {
		t.Errorf("status of both: %q, exit %d, %v", got, exit, err)
	}
	if got, exit, err := status("nowhere.service", ""); err != nil || exit != api.ExitInactive || !strings.Contains(got, "Loaded: not loaded") {
		t.Errorf("status of what is nowhere: %q, exit %d, %v", got, exit, err)
	}
}

func TestJournalFollowsUntilTheReaderLeaves(t *testing.T) {
	r := newRig(t)
	r.withB()
	r.mustSubmit(web, api.TargetLaunched, "web.service")
	r.assign(machineB, "web.service", registry.Target_LAUNCHED)
	ctx, cancel := context.WithCancel(r.ctx)
	got := writerFunc(func(p []byte) (int, error) {
		cancel()
		return len(p), nil
	})
	if err := r.client.Journal(ctx, "web.service", "", api.JournalOptions{Follow: true}, got); api.ExitCode(err) != api.ExitCanceled {
		t.Errorf("it ended with %v", err)
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestMachineThatCantBeAsked(t *testing.T) {
	r := newRig(t)
	r.machine(machineC, "gamma", "127.0.0.1:1")
	r.mustSubmit(web, api.TargetLaunched, "web.service")
	r.assign(machineC, "web.service", registry.Target_LAUNCHED)
	err := r.client.Journal(r.ctx, "web.service", "", api.JournalOptions{}, &bytes.Buffer{})
	if api.ExitCode(err) != api.ExitNoAnswer || !golden.Matches(t, err, "which-is-silent gamma https://127.0.0.1:1") {
		t.Errorf("exit %d: %v", api.ExitCode(err), err)
	}
}

// Another machine at a machine's address must not pass for it.
func TestPeersKnowWhomTheyTalkTo(t *testing.T) {
	r := newRig(t)
	peers := NewPeers(r.credentials(pki.Control, string(machineA)))
	defer peers.Close()
	right, err := peers.Client(machineA, r.tcp)
	must(t, err)
	if _, err := right.Version(r.ctx); err != nil {
		t.Error(err)
	}
	wrong, err := peers.Client(machineB, r.tcp)
	must(t, err)
	if _, err := wrong.Version(r.ctx); api.ExitCode(err) != api.ExitRefused || !strings.Contains(err.Error(), "it is machine "+string(machineA)) {
		t.Errorf("another machine: %v", err)
	}
}

// putOperator puts an admin's certificate where a machine looks for one.
func (r *rig) putOperator(dir string) {
	r.t.Helper()
	cert, key, err := r.authority.NewCertificate(pki.Identity{Cluster: testCluster, Role: pki.Admin, Name: "ann"}, nil, time.Now())
	must(r.t, err)
	for name, data := range map[string][]byte{"ca.crt": r.authority.CertificatePEM(), "operator.crt": cert, "operator.key": key} {
		must(r.t, os.WriteFile(filepath.Join(dir, name), data, 0o600))
	}
}

func TestForwarding(t *testing.T) {
	r := newRig(t)
	onB, dir := r.withB()
	r.mustSubmit(web, api.TargetLaunched, "web.service")
	if seen, err := onB.Units(r.ctx); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("without a certificate: %+v, %v", seen, err)
	}
	_, err := onB.Apply(r.ctx, api.Apply{Changes: []api.Change{{Name: "web.service", Target: api.TargetInactive}}})
	if api.ExitCode(err) != api.ExitRefused || !strings.Contains(err.Error(), dir+"/operator.crt") || !strings.Contains(err.Error(), "https://"+r.tcp) {
		t.Fatalf("a change without a certificate: exit %d, %v", api.ExitCode(err), err)
	}
	if v, err := onB.Version(r.ctx); err != nil || v.Control || v.Machine != machineB {
		t.Errorf("version of B: %+v, %v", v, err)
	}
	r.putOperator(dir)
	units, err := onB.Units(r.ctx)
	if err != nil || show(units.Units...) != "web.service launched\n" {
		t.Fatalf("with a certificate: %+v, %v", units, err)
	}
	if _, err := onB.Unit(r.ctx, "nobody.service"); api.ExitCode(err) != api.ExitUnknown {
		t.Errorf("errors come through: %v", err)
	}
	r.assign(machineB, "web.service", registry.Target_LAUNCHED)
	var out bytes.Buffer
	if exit, err := onB.Status(r.ctx, "web.service", "", &out); err != nil || exit != api.ExitInactive || out.String() != "status of web.service on B\n" {
		t.Errorf("status: %q, exit %d, %v", out.String(), exit, err)
	}
	ctx, cancel := context.WithTimeout(r.ctx, 20*time.Second)
	defer cancel()
	for u, err := range onB.Watch(ctx, "web.service") {
		must(t, err)
		if u.Target == api.TargetInactive {
			break
		}
		if _, err := onB.Apply(ctx, api.Apply{Changes: []api.Change{{Name: "web.service", Target: api.TargetInactive}}}); err != nil {
			t.Fatal(err)
		}
	}
	u, err := r.client.Unit(r.ctx, "web.service")
	if err != nil || u.Who != "ann" {
		t.Errorf("changed by %q, %v", u.Who, err)
	}
}

// A call at boot waits for the registry, if its caller wants to.
func TestCallsWaitForTheRegistry(t *testing.T) {
	t.Parallel() // it waits for a while
	r := newRig(t)
	must(t, r.server.SetControl(nil))
	if _, err := r.client.Units(r.ctx); api.ExitCode(err) != api.ExitNoAnswer {
		t.Errorf("without patience: %v", err)
	}
	r.client.StartWait = time.Minute
	r.client.Starting = func() { // said after a second
		if err := r.server.SetControl(r.control); err != nil {
			t.Error(err)
		}
	}
	if _, err := r.client.Units(r.ctx); err != nil {
		t.Errorf("with patience: %v", err)
	}
}

// Where control machines don't let machines read, a local client is
// told what helps, and goes on to its other endpoints.
func TestRefusedMachineLeavesCallsToOthers(t *testing.T) {
	r := newRig(t)
	socket, dir := r.serveB()
	_, err := r.dial(socket, nil).Units(r.ctx)
	if api.ExitCode(err) != api.ExitRefused || !strings.Contains(err.Error(), "put one at "+dir) {
		t.Errorf("exit %d, %v", api.ExitCode(err), err)
	}
	both := r.dial(socket+",https://"+r.tcp, r.credentials(pki.Viewer, "ann").ClientTLS())
	if _, err := both.Units(r.ctx); err != nil {
		t.Errorf("with another endpoint: %v", err)
	}
}

// Remote callers are sent to a control machine; they are not lent the
// operator's certificate.
func TestRemoteCallersAreNotForwarded(t *testing.T) {
	r := newRig(t)
	r.withB()
	rec, err := r.store.Range(r.ctx, registry.Single(registry.MachineKey(machineB)))
	must(t, err)
	b, err := registry.Decode[registry.Machine](rec.Records[0])
	must(t, err)
	config := r.credentials(pki.Admin, "ann").ClientTLS(pki.Machine, pki.Control)
	if status, e := rawCall(t, config, http.MethodGet, "https://"+b.GetApi()+api.PathPrefix+"/units"); status != http.StatusMisdirectedRequest || e.Exit != api.ExitRefused {
		t.Errorf("%d %+v", status, e)
	}
	// A client with several endpoints finds the control machine by itself.
	client := r.dial("https://"+b.GetApi()+",https://"+r.tcp, config)
	if _, err := client.Units(r.ctx); err != nil {
		t.Error(err)
	}
}

// TestWatchOverADeadConnection: a control machine that hangs, or is cut off, says nothing
// to a watcher; one whose units don't change does.
func TestWatchOverADeadConnection(t *testing.T) {
	t.Parallel() // it waits for a while
	r := newRig(t)
	r.mustSubmit(web, "", "web.service")
	r.client.SilenceMax = 3 * time.Second
	for beat, want := range map[time.Duration]int{time.Hour: api.ExitNoAnswer, time.Second / 50: 0} {
		r.control.beat = beat
		r.reconfigure()
		ctx, cancel := context.WithTimeout(r.ctx, 2*r.client.SilenceMax)
		var ended error
		for _, err := range r.client.Watch(ctx, "web.service") {
			ended = err
		}
		cancel()
		if errors.Is(ended, context.DeadlineExceeded) {
			ended = nil // it went on
		}
		if got := api.ExitCode(ended); got != want {
			t.Errorf("a word each %v: %v", beat, ended)
		}
	}
}
