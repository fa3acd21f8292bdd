package server

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

func TestVerify(t *testing.T) {
	r := newRig(t)
	r.withB()
	for _, tt := range []struct {
		name, src string
		machine   registry.MachineID
		want      string
	}{
		{"content", sh, "", "exit 0: "},
		{"not content", sh + "# Objectionable\n", "", "exit 1: web.service:1: A objects"},
		{"another machine, by its host name", sh + "# Objectionable\n", "beta", "exit 1: web.service:1: B objects"},
		{"one that isn't", sh, "gamma", "exit 4: pin:no-such-machine gamma"},
		{"what is refused at submit gets nowhere", sh + "Nice=100\n", "", "exit 2: web.service:3: pin:bad-value Nice=100"},
		{"what doesn't parse", "ExecStart=/bin/sh\n", "", "exit 2: web.service:1: "},
	} {
		var out bytes.Buffer
		exit, err := r.client.Verify(r.ctx, api.VerifyRequest{Files: []api.VerifyFile{{Name: "web.service", File: []byte(tt.src)}}, Machine: tt.machine}, &out)
		got := fmt.Sprintf("exit %d: %s", exit, strings.TrimSpace(out.String()))
		if err != nil {
			got = fmt.Sprintf("exit %d: %v", api.ExitCode(err), err)
		}
		if !strings.HasPrefix(got, tt.want) && !golden.Equal(t, got, tt.want) {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
	twice := []api.VerifyFile{{Name: "web.service", File: []byte(sh)}, {Name: "web", File: []byte(sh)}}
	if _, err := r.client.Verify(r.ctx, api.VerifyRequest{Files: twice}, io.Discard); api.ExitCode(err) != api.ExitUsage || !golden.Matches(t, err, "named-twice") {
		t.Errorf("one unit twice: %v", err)
	}
	if units := r.list(); units != "" {
		t.Errorf("after looking at files, the cluster knows %s", units)
	}
}

// TestSystemdLooksAtNewFiles submits files that this package's own checks
// accept. A machine's systemd has the last word.
func TestSystemdLooksAtNewFiles(t *testing.T) {
	r := newRig(t)
	r.withB()
	r.runs(machineA, "alpha", "252.38-1~deb12u1")
	r.runs(machineB, "beta", "255.4-1ubuntu8")
	pinned := "[X-Cluster]\nMachineID=alpha\n"
	for _, tt := range []struct{ name, src, want string }{
		{"the newest looks", sh + "# Objectionable\n", "exit 2: a.service:1: systemd 255 on beta: B objects"},
		{"or one that the unit may come to", sh + "# Objectionable\n" + pinned, "exit 2: a.service:1: systemd 252 on alpha: A objects"},
		{"what it has doubts about is noted", sh + "# Doubtful\n" + pinned, "a.service: systemd 252 on alpha: A doubts"},
	} {
		if got := r.file("a.service", tt.src, api.Apply{}); got != tt.want {
			t.Errorf("%s: got\n%s\nwant\n%s", tt.name, got, tt.want)
		}
	}
	var out bytes.Buffer
	for _, file := range []api.VerifyFile{{Name: "a.service", File: []byte(sh + "# Objectionable\n")}, {Name: "b.service", File: []byte(sh + "# Objectionable\n" + pinned)}} {
		if _, err := r.client.Verify(r.ctx, api.VerifyRequest{Files: []api.VerifyFile{file}}, &out); err != nil {
			t.Error(err)
		}
	}
	if got := out.String(); got != "a.service:1: B objects\nb.service:1: A objects\n" {
		t.Errorf("without a machine named, verify says\n%s", got)
	}
	if got := r.file("a.service", sh+pinned, api.Apply{AllowUnknown: true}); got != "" {
		t.Fatal(got)
	}
	u := r.unit("a.service")
	if u.VerifiedBy != "252.38-1~deb12u1" || !u.AllowUnknown {
		t.Errorf("kept with the unit: verified by %q, unknown allowed %v", u.VerifiedBy, u.AllowUnknown)
	}
}

// TestInstancesAreLookedAtOnce also sees that an instance of a template in the
// registry has what was found about that.
func TestInstancesAreLookedAtOnce(t *testing.T) {
	r := newRig(t)
	r.runs(machineA, "alpha", "252.38-1~deb12u1")
	notes := r.mustSubmit(sh+"# Doubtful\n", "", "a@.service", "a@1.service", "a@2.service").Notes
	if got := strings.Join(notes, "\n"); got != "a@.service: systemd 252 on alpha: A doubts" {
		t.Errorf("notes: %s", got)
	}
	if got := r.change(api.Change{Name: "a@3.service", Target: api.TargetLaunched}); strings.HasPrefix(got, "exit") {
		t.Fatal(got)
	}
	for _, name := range []unit.Name{"a@1.service", "a@3.service"} {
		if got := r.unit(name).VerifiedBy; got != "252.38-1~deb12u1" {
			t.Errorf("%s is verified by %q", name, got)
		}
	}
}

// countingLocal counts the files that its systemd is asked to verify.
type countingLocal struct {
	fakeLocal
	files *atomic.Int64
}

func (c countingLocal) Verify(ctx context.Context, r api.VerifyRequest, w io.Writer) (int, error) {
	c.files.Add(int64(len(r.Files)))
	return c.fakeLocal.Verify(ctx, r, w)
}

func TestOnlyFilesWithoutFindingsAreVerifiedOnce(t *testing.T) {
	var files atomic.Int64
	r := newRig(t)
	r.server.Local = countingLocal{fakeLocal{"A"}, &files}
	r.reconfigure()
	r.runs(machineA, "alpha", "252.38-1~deb12u1")
	for comment, want := range map[string]int64{"Plain": 1, "Doubtful": 2, "Objectionable": 2} {
		src := []byte(sh + "# " + comment + "\n")
		a := api.Apply{Files: map[unit.Hash][]byte{unit.HashOf(src): src}, Changes: []api.Change{{Name: "a.service", File: unit.HashOf(src)}}}
		files.Store(0)
		first := fmt.Sprint(api.DryRunApplyCall.Do(r.ctx, r.client, a))
		if again := fmt.Sprint(api.DryRunApplyCall.Do(r.ctx, r.client, a)); again != first || files.Load() != want {
			t.Errorf("%s: verified %d times, want %d; the answers are %s and %s", comment, files.Load(), want, first, again)
		}
	}
}

// TestMachineThatCannotLook refuses nothing: machines look before units start.
func TestMachineThatCannotLook(t *testing.T) {
	r := newRig(t)
	r.runs(machineB, "beta", "255.4-1ubuntu8") // nothing answers there
	got := r.file("a.service", sh+"# Objectionable\n", api.Apply{})
	if !strings.HasPrefix(got, "systemd has not checked the files yet, and will before the units start: machine ") {
		t.Errorf("got %s", got)
	}
	if u := r.unit("a.service"); u.VerifiedBy != "" {
		t.Errorf("it is verified by %q", u.VerifiedBy)
	}
}
