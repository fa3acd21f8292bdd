package runtime

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/seccomp"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/functional/testutil/golden"
)

const denyMkdir = `{"defaultAction":"SCMP_ACT_ALLOW","syscalls":[{"names":["mkdirat"],"action":"SCMP_ACT_ERRNO","errnoRet":%d}]}`

func writeProfile(t *testing.T, file, text string) {
	t.Helper()
	must(t, os.WriteFile(file, []byte(text), 0o644))
}

// TestProfileIsCompiledOnce: a file's filter is kept under a name that identifies
// its source, and a process that joins the container finds it by that.
func TestProfileIsCompiledOnce(t *testing.T) {
	dir := t.TempDir()
	d, file := NewDir(dir, dir+"/run"), filepath.Join(dir, "profile.json")
	writeProfile(t, file, fmt.Sprintf(denyMkdir, 1))
	first, name, err := d.profileFilter(file, 0)
	must(t, err)
	saved, err := d.savedFilter(name)
	if err != nil || !slices.Equal(saved.Code, first.Code) || saved.Flags != first.Flags {
		t.Fatalf("kept: %v, %v; want %v", saved, err, first)
	}
	// A mark in what is kept shows that it, and not the file, is read.
	saved.Code[len(saved.Code)-1].K++
	must(t, d.saveFilter(name, saved))
	if again, _, err := d.profileFilter(file, 0); err != nil || !slices.Equal(again.Code, saved.Code) {
		t.Errorf("compiled again (%v)", err)
	}
	if _, other, err := d.profileFilter(file, 1); err != nil || other == name {
		t.Errorf("other capabilities, the same filter (%v)", err)
	}
	writeProfile(t, file, fmt.Sprintf(denyMkdir, 2))
	if _, other, err := d.profileFilter(file, 0); err != nil || other == name {
		t.Errorf("another profile, the same filter (%v)", err)
	}
	if old, err := d.savedFilter(name); err != nil || old == nil {
		t.Errorf("the filter of a container that runs is gone: %v", err)
	}
	writeProfile(t, d.filterFile(name), "short")
	if _, err := d.savedFilter(name); !golden.Matches(t, err, "not-filter") {
		t.Errorf("5 bytes: %v", err)
	}
}

// TestCompiledProfilesAreBounded: those that no container has go, when there are
// too many.
func TestCompiledProfilesAreBounded(t *testing.T) {
	dir := t.TempDir()
	d := NewDir(dir, dir+"/run")
	f := &seccomp.Filter{Code: []unix.SockFilter{{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW}}}
	for i := range filtersMax {
		must(t, d.saveFilter(fmt.Sprintf("%064x", i), f))
	}
	if _, _, err := d.Claim(Record{Name: "web", Security: Security{Seccomp: fmt.Sprintf("%064x", 7)}}, true, true); err != nil {
		t.Fatal(err)
	}
	must(t, d.saveFilter("new", f))
	kept, err := os.ReadDir(filepath.Join(dir, "seccomp"))
	if err != nil || len(kept) != 2 {
		t.Errorf("%d are kept (%v), want that in use and the new one", len(kept), err)
	}
}

func TestWrongProfileFiles(t *testing.T) {
	dir := t.TempDir()
	d, file := NewDir(dir, dir+"/run"), filepath.Join(dir, "p")
	for _, row := range []struct{ text, want string }{
		{"", "eof 1"},
		{"{\n\n\"a\": 1}", "unknown-field 3 a"},
		{`{"defaultAction":"SCMP_ACT_ALLOW","syscalls":[{"names":["x"],"action":"SCMP_ACT_ERRNO"}]}`, "no-call-has-that-name"},
		{strings.Repeat(" ", profileMax+1), "at-most-bytes 1048576"},
	} {
		writeProfile(t, file, row.text)
		if _, _, err := d.profileFilter(file, 0); !golden.Matches(t, err, row.want) || !strings.HasPrefix(err.Error(), "--security-opt=seccomp="+file) {
			t.Errorf("%.40q: %v, want %q", row.text, err, row.want)
		}
	}
	for _, other := range []string{dir, "/dev/zero", dir + "/none"} {
		if _, _, err := d.profileFilter(other, 0); err == nil {
			t.Errorf("%s: taken for a profile", other)
		}
	}
}

func TestSecurity(t *testing.T) {
	for _, row := range []struct {
		name   string
		spec   func(*Spec)
		has    []string
		hasNot string
	}{
		{
			name: "the filter is the last thing, and names the profile and what capabilities open",
			spec: func(s *Spec) { s.NoNewPrivileges, s.CapAdd = true, []string{"SYS_PTRACE", "NET_ADMIN"} },
			has:  []string{"bounding set", "become user", "permitted and effective", "no new privileges", "system call filter: moby's default profile v0.3.0, with what SYS_CHROOT SYS_PTRACE opens;", "execve"},
		},
		{
			name: "without capabilities nothing is opened",
			spec: func(s *Spec) { s.CapDrop = []string{"ALL"} },
			has:  []string{"system call filter: moby's default profile v0.3.0; other calls answer EPERM"},
		},
		{
			name: "a program that may gain privileges, as by default, gets the filter while it still has them, and setuid files",
			spec: func(s *Spec) {},
			has:  []string{"make the root: overlay of 2 layers and a writable one, ids mapped, by descriptor; setuid programs count", "system call filter", "bounding set", "execve"}, hasNot: "no new privileges",
		},
		{
			name: "no filter",
			spec: func(s *Spec) { s.NoNewPrivileges, s.Seccomp = true, store.SeccompUnconfined },
			has:  []string{"no new privileges", "execve"}, hasNot: "system call filter",
		},
		{
			name: "a profile of one's own",
			spec: func(s *Spec) { s.Seccomp = "/etc/p.json" },
			has:  []string{"no new privileges", "system call filter: profile /etc/p.json"}, hasNot: "moby",
		},
		{
			name: "root inside is root outside",
			spec: func(s *Spec) { s.HostIDs = true },
			has:  []string{"no new privileges", "system call filter"}, hasNot: "setuid programs count",
		},
		{
			name: "a profile of AppArmor's",
			spec: func(s *Spec) { s.AppArmor = "docker-default" },
			has:  []string{"pivot_root", "have the program run under AppArmor profile docker-default", "bounding set"},
		},
		{
			name: "nothing hidden",
			spec: func(s *Spec) { s.Unmasked = []string{"all"} },
			has:  []string{"mount proc on /proc"}, hasNot: "hide /",
		},
		{
			name: "one path not hidden",
			spec: func(s *Spec) { s.Unmasked = []string{"/proc/ac*"} },
			has:  []string{"hide /proc/kcore", "hide /sys/firmware", "make /proc/sys read-only"}, hasNot: "hide /proc/acpi",
		},
		{
			name: "what is read-only left as it is",
			spec: func(s *Spec) { s.Unmasked = []string{"/proc/sys/"} },
			has:  []string{"hide /proc/kcore"}, hasNot: "make /proc/sys read-only",
		},
		{
			name: "hidden by the user's wish wins",
			spec: func(s *Spec) { s.Unmasked, s.Masked = []string{"ALL"}, []string{"/proc/kcore"} },
			has:  []string{"hide /proc/kcore"}, hasNot: "hide /proc/acpi",
		},
	} {
		spec := webSpec()
		row.spec(&spec)
		p, err := Make(spec, rootHost())
		if err != nil {
			t.Errorf("%s: %v", row.name, err)
			continue
		}
		if text := p.String(); !inOrder(text, row.has) || row.hasNot != "" && strings.Contains(text, row.hasNot) {
			t.Errorf("%s: want %q in this order and not %q, got\n%s", row.name, row.has, row.hasNot, text)
		}
	}
}

// TestFilterComesLast: whatever else the table does comes before, so that a
// filter somebody wrote need not allow it.
func TestFilterComesLast(t *testing.T) {
	spec := webSpec()
	spec.NoNewPrivileges = true
	p, err := Make(spec, rootHost())
	must(t, err)
	b := p.compile(&inputs{message: &gateMessage{}, notify: -1})
	var calls []uintptr
	for number := range b.Calls {
		calls = append(calls, number)
	}
	filter := slices.Index(calls, unix.SYS_SECCOMP)
	if filter < 0 {
		t.Fatal("no filter")
	}
	if next := calls[filter+1:]; next[0] != unix.SYS_RT_SIGPROCMASK || next[1] != unix.SYS_EXECVE {
		t.Errorf("behind the filter: call %d, then %d", next[0], next[1])
	}
}

// TestLookAtHostFindsMasked: what the user wants hidden is looked at like what is
// always hidden, and what is in another such directory comes first.
func TestLookAtHostFindsMasked(t *testing.T) {
	h := InspectHost("/proc/tty", "/proc/cpuinfo", "/proc/tty/driver", "/proc/nothing")
	if !slices.Contains(h.ProcFiles, "/proc/cpuinfo") || slices.Contains(h.ProcFiles, "/proc/nothing") {
		t.Errorf("files: %v", h.ProcFiles)
	}
	if len(h.ProcDirs) < 2 || h.ProcDirs[0] != "/proc/tty/driver" || h.ProcDirs[1] != "/proc/tty" {
		t.Errorf("directories: %v", h.ProcDirs)
	}
}

func TestWrongSecurity(t *testing.T) {
	for _, row := range []struct {
		spec func(*Spec)
		want string
	}{
		{func(s *Spec) { s.Masked = []string{"/etc/passwd"} }, "only-what-is-below /proc /sys"},
		{func(s *Spec) { s.Masked = []string{"/proc/../etc"} }, "only-what-is-below-2 /proc /sys"},
		{func(s *Spec) { s.Masked = []string{"/proc"} }, "only-what-is-below-3 /proc /sys"},
		{func(s *Spec) { s.Unmasked = []string{"kcore"} }, "write-all-or-paths"},
		{func(s *Spec) { s.Unmasked = []string{"/proc/["} }, "write-all-or-paths-2"},
		{func(s *Spec) { s.Seccomp = "p.json" }, "must-begin-with-slash"},
		{func(s *Spec) { s.AppArmor = "a b" }, "one-word"},
	} {
		spec := webSpec()
		row.spec(&spec)
		if _, err := Make(spec, rootHost()); !golden.Matches(t, err, row.want) {
			t.Errorf("%v, want %q", err, row.want)
		}
	}
}

// inOrder says whether text has all parts, each after the one before.
func inOrder(text string, parts []string) bool {
	for _, part := range parts {
		_, rest, ok := strings.Cut(text, part)
		if !ok {
			return false
		}
		text = rest
	}
	return true
}
