package server

import (
	"fmt"
	"strings"
	"testing"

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
	const wayOn = "\nto accept lines that systemd ignores: --allow-unknown"
	unknown := "web.service:3: [Service] has no setting ExecStrat=; write ExecStart="
	for _, tt := range []struct{ name, src, want, allowed string }{
		{"a good one", sh, "", ""},
		{"a misspelt key", sh + "ExecStrat=/bin/false\n", "exit 2: " + unknown + wayOn, unknown},
		{"a bad value", sh + "Nice=100\nFoo=bar\n",
			"exit 2: web.service:3: Nice=100 is out of range, or not a number; give a whole number from -20 to 19\n" +
				"web.service:4: [Service] has no setting Foo=; take it out, or begin its name with X- to have systemd skip it",
			"exit 2: web.service:3: Nice=100 is out of range, or not a number; give a whole number from -20 to 19"},
		{"the cluster's own keys can't be allowed", sh + "[X-Cluster]\nGlobl=yes\n",
			"exit 2: web.service:4: [X-Cluster] has no setting Globl=; use Global=",
			"exit 2: web.service:4: [X-Cluster] has no setting Globl=; use Global="},
		{"a container's", "[Container]\nImage=a\nPorts=80\n",
			"exit 2: web.service:3: [Container] has no key Ports=; did you mean PublishPort=?",
			"exit 2: web.service:3: [Container] has no key Ports=; did you mean PublishPort=?"},
		{"to run once the machine is up is what the cluster does", sh + "[Install]\nWantedBy=multi-user.target default.target\nRequiredBy=timers.target\n", "", "="},
		{"each thing is said once", sh + "[X-Fleet]\nPrio=5\n[Install]\nWantedBy=multi-user.target db.service\n",
			"web.service:4: [X-Fleet] has no setting Prio=, which is ignored; use Priority=\n" +
				"web.service: [Install] is not enabled on machines; only a unit of the cluster that it names, on the same machine, starts it", "="},
	} {
		if got := r.file("web.service", tt.src, api.Apply{}); got != tt.want {
			t.Errorf("%s: got\n%s\nwant\n%s", tt.name, got, tt.want)
		}
		if tt.allowed == "=" {
			continue
		}
		if got := r.file("web.service", tt.src, api.Apply{AllowUnknown: true}); got != tt.allowed {
			t.Errorf("%s, unknown allowed: got\n%s\nwant\n%s", tt.name, got, tt.allowed)
		}
	}
}

// A socket that wants an instance of a service for each connection says what the machine needs.
func TestSocketsThatAcceptWantATemplate(t *testing.T) {
	got := newRig(t).file("echo.socket", "[Socket]\nListenStream=7\nAccept=yes\n", api.Apply{})
	if !strings.HasPrefix(got, "echo.socket:3: for each connection systemd starts an instance of echo@.service; ") {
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
	const came = "ProtectProc= was added in systemd 247, and version 245 ignores it; "
	for _, tt := range []struct {
		name, more, want string
		allow            bool
	}{
		{"one of two is too old", "", "two.service:3: beta runs systemd 245: " + came + "it will not be placed there; to have it ignored there: --allow-unknown", false},
		{"and may ignore it", "", "two.service:3: beta runs systemd 245: " + came + "take it out, or run the unit where systemd is newer", true},
		{"it may come to the old one only", "[X-Cluster]\nMachineID=beta\n", "exit 2: two.service:3: beta runs systemd 245: " + came +
			"take it out, or run the unit where systemd is newer\nto accept lines that systemd ignores: --allow-unknown", false},
		{"it may come to the new one only", "[X-Cluster]\nMachineMetadata=systemd=252\n", "", false},
	} {
		if got := r.file("two.service", newer+"# "+tt.name+"\n"+tt.more, api.Apply{AllowUnknown: tt.allow}); got != tt.want {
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
	says := func(line int, what string) string {
		return fmt.Sprintf("web.service:%d: alpha runs systemd %d: %s, unless systemd %d knows it", line, next, what, next)
	}
	want := strings.Join([]string{
		says(3, "[Service] has no setting FromTheFuture=; take it out, or begin its name with X- to have systemd skip it"),
		says(4, "PrivateUsers=most is not a value that systemd knows; use one of yes, no, self, identity, full, managed"),
		says(5, "systemd has no section [Orbit]; use [Unit], [Service], [Install], or begin the name with X- to have systemd skip it"),
	}, "\n")
	if got := r.file("web.service", odd, api.Apply{}); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := r.unit("web.service").NeedsSystemd; int(got) != next {
		t.Errorf("it needs systemd %d, want %d: older ones would ignore a part of it", got, next)
	}
	if got := r.file("bad.service", "[Service]\nRestart=no\n", api.Apply{}); !strings.HasPrefix(got, "exit 2: bad.service:1: the service has no ExecStart=") {
		t.Errorf("what is missing is missing for any: %s", got)
	}
}

func TestInstancesShareNotes(t *testing.T) {
	r := newRig(t)
	applied := r.mustSubmit(sh+"[X-Fleet]\nPrio=5\n[Install]\nAlias=b.service\n", "", "a@1.service", "a@2.service", "a@3.service")
	if got := strings.Join(applied.Notes, "\n"); strings.Count(got, "\n") != 1 || !strings.HasPrefix(got, "a@1.service:4: [X-Fleet] has no setting Prio=") {
		t.Errorf("notes\n%s", got)
	}
}

func TestContainersAreChecked(t *testing.T) {
	r := newRig(t)
	if got := r.file("web.service", "[Container]\nImage=a\nRetry=3\n", api.Apply{}); !strings.HasPrefix(got, "web.service:3: Retry= is left out") || strings.Contains(got, "\n") {
		t.Errorf("notes %q", got)
	}
}
