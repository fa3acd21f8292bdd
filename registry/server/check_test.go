package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

const sh = "[Service]\nExecStart=/bin/sh -c 'sleep 1'\n"

// file applies one file and tells how it went: the error, or the notes.
func (r *rig) file(name unit.Name, src string, a api.Apply) string {
	hash := unit.HashOf([]byte(src))
	a.Files, a.Changes = map[unit.Hash][]byte{hash: []byte(src)}, []api.Change{{Name: name, File: hash, Replace: true}}
	applied, err := r.client.Apply(r.ctx, a)
	if err != nil {
		return fmt.Sprintf("exit %d: %v", api.ExitCode(err), err)
	}
	return strings.Join(applied.Notes, "\n")
}

func TestFilesAreChecked(t *testing.T) {
	r := newRig(t)
	for _, tt := range []struct{ name, src, want, allowed string }{
		{"a good one", sh, "", ""},
		{"a misspelt key", sh + "ExecStrat=/bin/false\n", "exit 2: web.service:3: pin:misspelt ExecStrat= ExecStart= --allow-unknown", "web.service:3: pin:misspelt-allowed ExecStrat= ExecStart="},
		{"a bad value", sh + "Nice=100\nFoo=bar\n",
			"exit 2: web.service:3: pin:bad-value-and-key Nice=100 web.service:4 Foo=", "exit 2: web.service:3: pin:bad-value Nice=100"},
		{"the cluster's own keys can't be allowed", sh + "[X-Cluster]\nGlobl=yes\n",
			"exit 2: web.service:4: pin:cluster-key Globl= Global=",
			"exit 2: web.service:4: pin:cluster-key Globl= Global="},
		{"a container's", "[Container]\nImage=a\nPorts=80\n",
			"exit 2: web.service:3: pin:container-key Ports= PublishPort=",
			"exit 2: web.service:3: pin:container-key Ports= PublishPort="},
		{"to run once the machine is up is what the cluster does", sh + "[Install]\nWantedBy=multi-user.target default.target\nRequiredBy=timers.target\n", "", "="},
		{"each thing is said once", sh + "[X-Fleet]\nColour=5\n[Install]\nWantedBy=multi-user.target db.service\n",
			"web.service:4: pin:two-notes Colour= [Install]", "="},
	} {
		if got := r.file("web.service", tt.src, api.Apply{}); !golden.Equal(t, got, tt.want) {
			t.Errorf("%s: got\n%s\nwant\n%s", tt.name, got, tt.want)
		}
		if tt.allowed == "=" {
			continue
		}
		if got := r.file("web.service", tt.src, api.Apply{AllowUnknown: true}); !golden.Equal(t, got, tt.allowed) {
			t.Errorf("%s, unknown allowed: got\n%s\nwant\n%s", tt.name, got, tt.allowed)
		}
	}
}

// A socket that wants an instance of a service for each connection says what the machine needs.
func TestSocketsThatAcceptWantATemplate(t *testing.T) {
	got := newRig(t).file("echo.socket", "[Socket]\nListenStream=7\nAccept=yes\n", api.Apply{})
	if !golden.Equal(t, got, "echo.socket:3: pin:wants-template echo@.service") {
		t.Errorf("submitted with %q", got)
	}
}

// A file that was accepted once is never refused later, however it was accepted.
func TestKnownFilesAreNotCheckedAgain(t *testing.T) {
	r := newRig(t)
	odd := sh + "Foo=bar\n"
	for _, name := range []unit.Name{"odd.service", "odd@.service"} {
		if got := r.file(name, odd, api.Apply{AllowUnknown: true}); strings.HasPrefix(got, "exit") {
			t.Fatal(got)
		}
	}
	if got := r.file("odd.service", odd, api.Apply{}); got != "" {
		t.Errorf("the same file once more: %s", got)
	}
	for _, c := range []api.Change{
		{Name: "odd.service", Target: api.TargetLaunched}, {Name: "odd.service", Target: api.TargetLaunched, Restart: true},
		{Name: "odd.service", Target: api.TargetLoaded}, {Name: "odd@1.service", Target: api.TargetLaunched}, {Name: "odd.service", Target: api.TargetGone},
	} {
		if got := r.change(c); strings.HasPrefix(got, "exit") {
			t.Errorf("%+v: %s", c, got)
		}
	}
	if got := r.file("odd.service", odd, api.Apply{}); !strings.HasPrefix(got, "exit 2: ") {
		t.Errorf("the same file after the unit was destroyed: %s", got)
	}
}

// TestFilesAreCheckedForTheMachinesTheyMayComeTo has machines of two systemds.
func TestFilesAreCheckedForTheMachinesTheyMayComeTo(t *testing.T) {
	r := newRig(t)
	newer := sh + "ProtectProc=default\n"
	r.runs(machineA, "alpha", "252 (252.38-1~deb12u1)")
	r.runs(machineB, "beta", "245.4-4ubuntu3")
	r.write(registry.Op{Delete: registry.Single(registry.AliveKey(machineB))})
	if got := r.file("web.service", newer, api.Apply{}); got != "" {
		t.Errorf("a dead machine doesn't count: %s", got)
	}
	r.alive(machineB)
	for _, tt := range []struct {
		name, more, want string
		allow            bool
	}{
		{"one of two is too old", "", "two.service:3: pin:not-placed-there beta 245 247 ProtectProc= --allow-unknown", false},
		{"and may ignore it", "", "two.service:3: pin:ignored-there beta 245 247 ProtectProc=", true},
		{"it may come to the old one only", "[X-Cluster]\nMachineID=beta\n", "exit 2: two.service:3: pin:only-there beta 245 247 ProtectProc= --allow-unknown", false},
		{"it may come to the new one only", "[X-Cluster]\nMachineMetadata=systemd=252\n", "", false},
	} {
		if got := r.file("two.service", newer+"# "+tt.name+"\n"+tt.more, api.Apply{AllowUnknown: tt.allow}); !golden.Equal(t, got, tt.want) {
			t.Errorf("%s: got\n%s\nwant\n%s", tt.name, got, tt.want)
		}
	}
	// The fix that it suggests works.
	file := newer + "# once more\n"
	if r.file("two.service", file, api.Apply{}); r.unit("two.service").NeedsSystemd != 247 {
		t.Errorf("it needs systemd %d, want 247", r.unit("two.service").NeedsSystemd)
	}
	r.file("two.service", file, api.Apply{AllowUnknown: true})
	if u := r.unit("two.service"); u.NeedsSystemd != 0 || !u.AllowUnknown || u.Generation != 5 {
		t.Errorf("the same file with what it has allowed: %v", u)
	}
	r.file("two.service", file, api.Apply{})
	if u := r.unit("two.service"); !u.AllowUnknown || u.Generation != 5 {
		t.Errorf("the same file once more: %v", u)
	}
}

// A systemd that is newer than the table judges by itself what the table doesn't know.
func TestNewerSystemdsJudgeByThemselves(t *testing.T) {
	r := newRig(t)
	next := unit.Newest + 1
	r.runs(machineA, "alpha", fmt.Sprint(next, ".1"))
	const odd = sh + "FromTheFuture=yes\nPrivateUsers=most\n[Orbit]\n"
	want := fmt.Sprint("web.service:3: pin:unless-it-knows FromTheFuture= web.service:4 PrivateUsers=most web.service:5 [Orbit] alpha ", next)
	if got := r.file("web.service", odd, api.Apply{}); !golden.Equal(t, got, want) {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := r.unit("web.service").NeedsSystemd; int(got) != next {
		t.Errorf("it needs systemd %d, want %d: older ones would ignore a part of it", got, next)
	}
	if got := r.file("bad.service", "[Service]\nRestart=no\n", api.Apply{}); !golden.Equal(t, got, "exit 2: bad.service:1: pin:no-command ExecStart=") {
		t.Errorf("what is missing is missing for any: %s", got)
	}
}

func TestInstancesShareNotes(t *testing.T) {
	r := newRig(t)
	text := sh + "[X-Fleet]\nColour=5\n[Install]\nAlias=b.service\n"
	applied := r.mustSubmit(text, "", "a@1.service", "a@2.service", "a@3.service")
	if got := strings.Join(applied.Notes, "\n"); strings.Count(got, "\n") != 1 || !golden.Equal(t, got, "a@1.service:4: pin:shared-notes Colour=") {
		t.Errorf("notes\n%s", got)
	}
}

func TestContainersAreChecked(t *testing.T) {
	r := newRig(t)
	if got := r.file("web.service", "[Container]\nImage=a\nRetry=3\n", api.Apply{}); !golden.Equal(t, got, "web.service:3: pin:left-out Retry=") || strings.Contains(got, "\n") {
		t.Errorf("notes %q", got)
	}
}
