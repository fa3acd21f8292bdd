//test:norace its tests start programs
package main

import (
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/clusterd/clusterd/functional/testutil/golden/script"
	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/functional/testutil/seal"
)

func TestMain(m *testing.M) {
	seal.Process("nsrun", "docker", "without")
	if filepath.Base(os.Args[0]) != "nsrun" && filepath.Base(os.Args[0]) != "docker" {
		if err := ownMachine(); err != nil {
			fmt.Fprintf(os.Stderr, "make namespaces for the tests: %v\n", err)
			os.Exit(1)
		}
	}
	main := func(name string) func() {
		return func() { os.Exit(run(append([]string{name}, os.Args[1:]...), os.Stdout, os.Stderr)) }
	}
	testscript.Main(withPrograms{m}, map[string]func(){"nsrun": main("nsrun"), "docker": main("docker"), "without": without})
}

// withPrograms removes, after the tests, the programs that they built.
type withPrograms struct{ *testing.M }

func (m withPrograms) Run() int {
	defer os.RemoveAll(programsDir())
	return m.M.Run()
}

func programsDir() string {
	return filepath.Join(os.TempDir(), fmt.Sprint("nsrun-programs-", os.Getpid()))
}

// buildAs puts the program of a package at the path to. Linking is slow, so it happens once for
// all tests; each gets a copy of its own.
func buildAs(t *testing.T, to, pkg string, flags ...string) {
	t.Helper()
	built := filepath.Join(programsDir(), "program"+url.PathEscape(pkg+strings.Join(flags, "")))
	if _, err := os.Stat(built); err != nil {
		cmd := exec.Command("go", slices.Concat([]string{"build", "-ldflags=-s -w", "-o", built}, flags, []string{pkg})...)
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("build %s: %v\n%s", pkg, err, out)
		}
	}
	if out, err := exec.Command("cp", built, to).CombinedOutput(); err != nil {
		t.Fatalf("copy %s: %v\n%s", pkg, err, out)
	}
}

// needsContainers skips a test that starts containers, unless that can work.
func needsContainers(t testing.TB) {
	t.Helper()
	needs.Root(t)
	needs.Program(t, "busybox", "busybox-static")
}

// busybox makes a root directory with nothing but a static busybox in it.
func busybox(t interface{ Fatal(...any) }, dir string) {
	program, err := exec.LookPath("busybox")
	if err != nil {
		t.Fatal("busybox: not found; install busybox-static")
	}
	data, err := os.ReadFile(program)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(filepath.Join(dir, "bin"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "bin/busybox"), data, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, name := range strings.Fields("sh true echo ls cat id mount ps sleep kill readlink stat hostname env pwd touch mkdir rm chmod wc grep ifconfig date ln logger") {
		if err := os.Symlink("busybox", filepath.Join(dir, "bin", name)); err != nil {
			t.Fatal(err)
		}
	}
}

// raceExit keeps the race detector, when it is in, from sleeping for a second at
// every end of nsrun.
const raceExit = "GORACE=atexit_sleep_ms=0"

func TestScripts(t *testing.T) {
	needsContainers(t)
	// nsrun is the program itself here, not this test: with the race detector each start
	// takes six times as long.
	program := func(t *testing.T, flags ...string) (bin string) {
		program := build(t, flags...)
		bin = filepath.Dir(program)
		must(t, os.Link(program, filepath.Join(bin, "docker")))
		return bin
	}
	t.Run("by descriptor", func(t *testing.T) { runScripts(t, "testdata/script", "", program(t)) })
	if testing.Short() {
		return
	}
	// As on kernels before Linux 6.15.
	t.Run("by path", func(t *testing.T) { runScripts(t, "testdata/script", "paths", program(t)) })
	// As on processors that we have no assembly for.
	t.Run("without assembly", func(t *testing.T) { runScripts(t, "testdata/script", "", program(t, "-tags=purego")) })
}

// runScripts runs the scripts of a directory, with the programs that are in bin; empty: this
// test stands in for them.
func runScripts(t *testing.T, dir, overlay, bin string) {
	testscript.Run(t, testscript.Params{
		Dir: dir,
		Setup: func(e *testscript.Env) error {
			busybox(e.T(), filepath.Join(e.WorkDir, "root"))
			if err := os.Mkdir(filepath.Join(e.WorkDir, "tiny"), 0o755); err != nil {
				return err
			}
			if err := os.Link(filepath.Join(e.WorkDir, "root/bin/busybox"), filepath.Join(e.WorkDir, "tiny/busybox")); err != nil {
				return err
			}
			name, value, _ := strings.Cut(raceExit, "=")
			e.Setenv(name, value)
			e.Setenv("NSRUN_DIR", filepath.Join(e.WorkDir, "state"))
			e.Setenv("NSRUN_OVERLAY", overlay)
			e.Setenv("NL", "\n")
			if bin != "" {
				e.Setenv("PATH", bin+":"+e.Getenv("PATH"))
			}
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){"exits": script.Exits, "message": script.Message(filepath.Base(dir), "warning")},
	})
}

// TestImports keeps the run path small: what is imported is initialised at every
// start, and net/http alone would cost half of one.
func TestImports(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", "-f", "{{if not .Standard}}{{.ImportPath}}{{end}}", ".").CombinedOutput()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, out)
	}
	allowed := strings.Fields(`golang.org/x/sys/unix
		golang.org/x/text/encoding golang.org/x/text/encoding/internal golang.org/x/text/encoding/internal/identifier golang.org/x/text/encoding/unicode
		golang.org/x/text/internal/utf8internal golang.org/x/text/runes golang.org/x/text/transform
		github.com/clusterd/clusterd/unit/lib/textfile github.com/clusterd/clusterd/agent/linux/mounttable
		github.com/clusterd/clusterd/agent/network github.com/clusterd/clusterd/unit/container/oneoff github.com/clusterd/clusterd/unit/publish github.com/clusterd/clusterd/unit/app/scope github.com/clusterd/clusterd/unit/run github.com/clusterd/clusterd/unit/lib/suggest github.com/clusterd/clusterd/unit/lib/textcheck github.com/clusterd/clusterd/unit/container/envfile github.com/clusterd/clusterd/unit/lib/textcheck
		github.com/clusterd/clusterd/agent/image github.com/clusterd/clusterd/agent/runtime github.com/clusterd/clusterd/agent/runtime/healthcheck github.com/clusterd/clusterd/agent/service/healthd github.com/clusterd/clusterd/agent/runtime/healthcheck/healthwatch github.com/clusterd/clusterd/unit/container/health github.com/clusterd/clusterd/unit/app/composed/prestop
		github.com/clusterd/clusterd/agent/runtime/seccomp github.com/clusterd/clusterd/unit/lib/kvfile github.com/clusterd/clusterd/unit/lib/atomicfile github.com/clusterd/clusterd/agent/service
		github.com/clusterd/clusterd/agent/runtime/startlimit github.com/clusterd/clusterd/agent/runtime/rawcall github.com/clusterd/clusterd/agent/network/overlay/drain github.com/clusterd/clusterd/agent/linux/kernelwatch github.com/clusterd/clusterd/unit/lib/backoff
		github.com/clusterd/clusterd/agent/runtime/healthcheck/extra github.com/clusterd/clusterd/agent/runtime/apparmor
		github.com/clusterd/clusterd/agent/runtime/healthcheck/orders github.com/clusterd/clusterd/agent/service/healthd/prober
		github.com/clusterd/clusterd/agent/linux/thread github.com/clusterd/clusterd/agent/linux/unitcgroup
		github.com/clusterd/clusterd/agent/linux/codepages github.com/clusterd/clusterd/agent/migrate
		github.com/clusterd/clusterd/agent/runtime/continuity github.com/clusterd/clusterd/unit/volume/implicit
		github.com/clusterd/clusterd/agent/runtime/store github.com/clusterd/clusterd/agent/runtime/cgroup github.com/clusterd/clusterd/agent/runtime/oom github.com/clusterd/clusterd/agent/runtime/outputpipe github.com/clusterd/clusterd/agent/image/starttimeout github.com/clusterd/clusterd/unit/lib/escape github.com/clusterd/clusterd/cmd/release github.com/clusterd/clusterd/cmd/nsrun`)
	for _, dep := range strings.Fields(string(out)) {
		if !slices.Contains(allowed, dep) {
			t.Errorf("nsrun imports %s: it would be initialised at every start of a container; leave it to nsrun-image", dep)
		}
	}
	out, err = exec.Command("go", "list", "-deps", ".").CombinedOutput()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, out)
	}
	for _, dep := range strings.Fields(string(out)) {
		if slices.Contains(strings.Fields("net net/http crypto/tls regexp math/big encoding/gob text/template"), dep) {
			t.Errorf("nsrun imports %s: too dear for every start of a container", dep)
		}
	}
}

// must ends the test if a step that it depends on fails.
func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
