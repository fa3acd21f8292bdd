package upgradecmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost/shelltest"
)

// runningServer has clusterd as process 10, a proxy as process 11, and a service that is not in use.
func runningServer(t *testing.T) *shelltest.Server {
	s := shelltest.New(t)
	s.Program("clusterd", `case $1 in version) echo clusterd 0.4.0 ;; *) printf '%s.service restart\n' clusterd proxy unused ;; esac`)
	s.Program("systemctl", `for unit; do :; done
case $* in
*ExecStart*) echo '{ path=/usr/bin/clusterd ; argv[]=/usr/bin/clusterd run ; ignore_errors=no }' ;;
*InvocationID*) echo 1f ;;
*is-active*) grep -q running /run/$unit && echo active || { echo failed; exit 3; } ;;
*is-failed*) grep -q failed /run/$unit ;;
show*) cat /run/$unit ;;
esac`)
	s.Write("/run/clusterd.service", "MainPID=10\nSubState=running\n")
	s.Write("/run/proxy.service", "MainPID=11\nSubState=running\n")
	s.Write("/run/unused.service", "MainPID=0\nSubState=dead\n")
	s.Link("/proc/10/exe", "clusterd")
	s.Link("/proc/11/exe", "proxy")
	s.Link("/proc/12/exe", "proxy (deleted)")
	return s
}

func TestServicesAreReadFromSystemd(t *testing.T) {
	for _, c := range []struct{ name, file, text, want string }{
		{"a service stops", "/run/proxy.service", "MainPID=0\nSubState=dead", "active false [] []"},
		{"a process has just ended", "/run/proxy.service", "MainPID=13\nSubState=running", "active false [] []"},
		{"a program was replaced", "/run/proxy.service", "MainPID=12\nSubState=running", "active false [] [proxy.service]"},
		{"a service keeps restarting", "/run/proxy.service", "SubState=auto-restart", "active false [proxy.service] []"},
		{"the same since systemd 254", "/run/proxy.service", "SubState=auto-restart-queued", "active false [proxy.service] []"},
		{"clusterd has failed", "/run/clusterd.service", "SubState=failed", "failed false [clusterd.service] []"},
		{"restarts are forbidden", "/usr/sbin/policy-rc.d", "#!/bin/sh\nexit 101", "active true [] []"},
		{"restarts are allowed", "/usr/sbin/policy-rc.d", "#!/bin/sh\nexit 104", "active false [] []"},
	} {
		server := runningServer(t)
		server.Write(c.file, c.text)
		s, err := sshHost{server}.services(t.Context())
		got := fmt.Sprintln(s.version, s.program, s.run, s.state, s.forbidden, s.failed, s.outdated)
		if want := "0.4.0 /usr/bin/clusterd 1f " + c.want + "\n"; got != want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", c.name, got, err, want)
		}
	}
}

func TestAClusterdThatListsNoServicesIsCheckedItself(t *testing.T) {
	server := runningServer(t)
	server.Program("clusterd", "echo unknown command >&2; exit 2")
	server.Write("/run/clusterd.service", "MainPID=12\nSubState=running")
	s, err := sshHost{server}.services(t.Context())
	if err != nil || fmt.Sprint(s.outdated) != "[clusterd.service]" {
		t.Errorf("got %+v, %v", s, err)
	}
}

func TestAnInstallationStartsOnlyAFailedClusterd(t *testing.T) {
	for _, c := range []struct {
		state, installer, want string
		starts                 bool
	}{
		{"running", "echo Unpacking clusterd:amd64; echo clusterd: opened a chain >&2", "[clusterd: opened a chain] <nil>", false},
		{"dead", "", "[] <nil>", false},
		{"failed", "", "[] <nil>", true},
		{"failed", "echo No space; exit 1", "[] No space", false},
	} {
		for format, program := range map[string]string{"deb": "dpkg", "rpm": "rpm"} {
			s := runningServer(t)
			s.Write("/run/clusterd.service", "SubState="+c.state)
			s.Path("/var/lib/dpkg/updates/")
			s.Program(program, c.installer)
			got := fmt.Sprint(sshHost{s}.install(t.Context(), sshhost.Package{Path: "p", Format: format}))
			if got != c.want || strings.Contains(s.Calls(), "start clusterd.service") != c.starts {
				t.Errorf("%+v: got %s after\n%s", c, got, s.Calls())
			}
		}
	}
}

func TestAMemberWithAStaleCopyIsNotBack(t *testing.T) {
	s, m := shelltest.New(t), oldMachine("m1")
	s.Program("clusterctl", "echo m1; echo the answer is stale >&2; exit 7")
	m.host = sshHost{s}
	if err := m.checkMember(t.Context()); err != nil {
		t.Errorf("an ordinary machine, which may have no right to read: %v", err)
	}
	m.Member = true
	if err := m.checkMember(t.Context()); fmt.Sprint(err) != "read its cluster store: the answer is stale" {
		t.Errorf("a control machine: %v", err)
	}
}
