package server

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit"
)

// fakeExecutor is a machine whose programs are all cat, after they have said where they are.
type fakeExecutor struct{ machine string }

func (f fakeExecutor) Order(ctx context.Context, name unit.Name, o api.Order, w io.Writer) (int, error) {
	fmt.Fprintf(w, "%s %s on %s", o.Verb, name, f.machine)
	if o.Verb == "freeze" { // which takes its time
		<-ctx.Done()
		return 0, nil
	}
	return 3, nil
}

func (fakeExecutor) MachineUsage() (api.Usage, error) { return api.Usage{CPUs: 2}, nil }

func (f fakeExecutor) Usage(context.Context) (api.Usage, error) {
	return api.Usage{CPUs: 2, Units: []api.UnitUsage{{Unit: unit.Name("on" + f.machine + ".service"), Memory: 1}}}, nil
}

func (f fakeExecutor) Exec(ctx context.Context, name unit.Name, e api.Exec, s *api.Session) (int, error) {
	if e.Argv[0] == "hang" {
		_, _, err := s.Receive() // until the connection ends
		return 0, err
	}
	fmt.Fprintf(s.Writer(api.FrameErrors), "%s in %q on %s", e.Argv[0], name, f.machine)
	for e.Stdin {
		kind, data, err := s.Receive()
		switch {
		case err != nil:
			return 0, err
		case kind == api.FrameInput && len(data) == 0:
			return 7, nil
		case kind == api.FrameInput:
			_, _ = s.Writer(api.FrameOutput).Write(data)
			_ = s.Send(api.FrameTaken, []byte{0, 0, byte(len(data) >> 8), byte(len(data))})
		}
	}
	return 7, nil
}

func TestProgramsRunOnTheUnitsMachine(t *testing.T) {
	r := newRig(t)
	r.withB()
	r.mustSubmit(web, api.TargetLaunched, "here.service", "there.service", "both.service", "nowhere.service")
	r.assign(machineA, "here.service", registry.Target_LAUNCHED)
	r.assign(machineB, "there.service", registry.Target_LAUNCHED)
	r.assign(machineA, "both.service", registry.Target_LAUNCHED)
	r.assign(machineB, "both.service", registry.Target_LAUNCHED)
	typed := make([]byte, 3*api.InputAhead+17)
	for i := range typed {
		typed[i] = byte(rand.N(256))
	}
	ann := r.as(pki.Operator, "ann")
	run := func(begin func() (*api.Session, error), want string) {
		t.Helper()
		s, err := begin()
		if err != nil {
			t.Error(err)
			return
		}
		defer s.Close()
		var out, said bytes.Buffer
		exit, err := s.Play(iotest.HalfReader(bytes.NewReader(typed)), &out, &said)
		if err != nil || exit != 7 || said.String() != want || !bytes.Equal(out.Bytes(), typed) {
			t.Errorf("exit %d, %v, %d bytes of %d came back, and %q; want %q", exit, err, out.Len(), len(typed), &said, want)
		}
	}
	cat := api.Exec{Argv: []string{"cat"}, Stdin: true}
	run(func() (*api.Session, error) { return ann.Exec(r.ctx, "here.service", "", cat) }, `cat in "here.service" on A`)
	run(func() (*api.Session, error) { return ann.Exec(r.ctx, "there.service", "", cat) }, `cat in "there.service" on B`)
	run(func() (*api.Session, error) { return ann.Exec(r.ctx, "both.service", "beta", cat) }, `cat in "both.service" on B`)
	run(func() (*api.Session, error) { return ann.ExecOn(r.ctx, "beta", cat) }, `cat in "" on B`)
	latin1 := api.Exec{Argv: []string{"caf\xe9"}, Stdin: true}
	run(func() (*api.Session, error) { return ann.Exec(r.ctx, "there.service", "", latin1) }, "caf\xe9 in \"there.service\" on B")
	if err := ann.MayExecOn(r.ctx, machineB); err != nil {
		t.Errorf("an operator may not: %v", err)
	}
	if err := r.as(pki.Viewer, "vera").MayExecOn(r.ctx, machineB); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("a viewer may: %v", err)
	}
	if log := r.log.String(); !strings.Contains(log, `msg="program run" machine=bbbb`) || !strings.Contains(log, `command=cat unit=there.service who=ann role=operator`) {
		t.Errorf("the journal doesn't say who ran what:\n%s", log)
	}
	for _, row := range []struct {
		name string
		exit int
	}{{"both.service", api.ExitUsage}, {"nowhere.service", api.ExitFailed}, {"nobody.service", api.ExitUnknown}} {
		if _, err := ann.Exec(r.ctx, unit.Name(row.name), "", cat); api.ExitCode(err) != row.exit {
			t.Errorf("in %s: %v, want exit %d", row.name, err, row.exit)
		}
	}
	if _, err := r.as(pki.Viewer, "vera").Exec(r.ctx, "here.service", "", cat); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("a viewer: %v", err)
	}
}

// A program that reads nothing still ends when its client leaves or loses its rights.
func TestProgramsEndWithTheirClient(t *testing.T) {
	r := newRig(t)
	r.withB()
	r.mustSubmit(web, api.TargetLaunched, "web.service")
	r.assign(machineB, "web.service", registry.Target_LAUNCHED)
	ctx, leave := context.WithCancel(r.ctx)
	hang := api.Exec{Argv: []string{"hang"}}
	s, err := r.client.Exec(ctx, "web.service", "", hang)
	must(t, err)
	leave()
	if _, err := s.Play(nil, io.Discard, io.Discard); err == nil {
		t.Error("it went on without its client")
	}
	if s, err = r.as(pki.Operator, "ann").Exec(r.ctx, "web.service", "", hang); err != nil {
		t.Fatal(err)
	}
	if _, err := r.client.RevokeOperator(r.ctx, "ann"); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Play(nil, io.Discard, io.Discard); err == nil {
		t.Error("it went on though its operator was revoked")
	}
}

func TestOrdersGoToTheUnitsMachine(t *testing.T) {
	r := newRig(t)
	r.withB()
	r.mustSubmit(web, api.TargetLaunched, "web.service")
	r.assign(machineB, "web.service", registry.Target_LAUNCHED)
	order := func(role pki.Role, o api.Order) (string, int, error) {
		var out bytes.Buffer
		exit, err := r.as(role, "ann").Order(r.ctx, "web.service", "", o, &out)
		return out.String(), exit, err
	}
	if said, exit, err := order(pki.Operator, api.Order{Verb: "kill", Signal: "HUP"}); err != nil || exit != 3 || said != "kill web.service on B" {
		t.Errorf("kill: %q, exit %d, %v", said, exit, err)
	}
	if log := r.log.String(); !strings.Contains(log, "verb=kill signal=HUP who=ann role=operator") {
		t.Errorf("the journal doesn't say who did that:\n%s", log)
	}
	if said, _, err := order(pki.Viewer, api.Order{Verb: "show"}); err != nil || said != "show web.service on B" {
		t.Errorf("a viewer looks: %q, %v", said, err)
	}
	if _, _, err := order(pki.Viewer, api.Order{Verb: "reload"}); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("a viewer's reload: %v", err)
	}
	if _, _, err := order(pki.Admin, api.Order{Verb: "poweroff"}); api.ExitCode(err) != api.ExitUsage {
		t.Errorf("another of systemctl's verbs: %v", err)
	}
}

// An order that was cut short isn't done, whatever became of it.
func TestAnOrderThatIsCutShortFails(t *testing.T) {
	r := newRig(t)
	r.mustSubmit(web, api.TargetLaunched, "web.service")
	r.assign(machineA, "web.service", registry.Target_LAUNCHED)
	said, out := io.Pipe()
	ended := make(chan error, 1)
	ann := r.as(pki.Operator, "ann")
	go func() {
		_, err := ann.Order(r.ctx, "web.service", "", api.Order{Verb: "freeze"}, out)
		out.Close()
		ended <- err
	}()
	if _, err := said.Read(make([]byte, 1)); err != nil { // it has begun
		t.Fatal(err, <-ended)
	}
	if _, err := r.client.RevokeOperator(r.ctx, "ann"); err != nil {
		t.Fatal(err)
	}
	_, _ = io.Copy(io.Discard, said)
	if err := <-ended; err == nil {
		t.Error("it counts as done")
	}
}

func TestUsageIsThatOfAllMachines(t *testing.T) {
	r := newRig(t)
	r.withB()
	r.machine(machineC, "gamma", "127.0.0.1:1")
	r.alive(machineC)
	all, err := r.as(pki.Viewer, "vera").Usage(r.ctx)
	if err != nil || len(all) != 3 {
		t.Fatalf("%+v, %v", all, err)
	}
	for i, want := range []string{"alpha onA.service", "beta onB.service"} {
		if u := all[i]; len(u.Units) != 1 || u.Hostname+" "+string(u.Units[0].Unit) != want {
			t.Errorf("%+v, want %s", u, want)
		}
	}
	if all[2].Hostname != "gamma" || !strings.Contains(all[2].Error, "no answer") {
		t.Errorf("a machine that doesn't answer: %+v", all[2])
	}
}
