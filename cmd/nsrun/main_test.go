package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) != "nsrun" && filepath.Base(os.Args[0]) != "docker" {
		if err := ownMachine(); err != nil {
			fmt.Fprintf(os.Stderr, "make namespaces for the tests: %v\n", err)
			os.Exit(1)
		}
	}
	main := func(name string) func() {
		return func() { os.Exit(run(append([]string{name}, os.Args[1:]...), os.Stdout, os.Stderr)) }
	}
	testscript.Main(m, map[string]func(){"nsrun": main("nsrun"), "docker": main("docker"), "without": without})
}

// needRoot fails a test that makes namespaces: CI is root, and a test that is
// left out there proves nothing.
func needRoot(t interface{ Fatal(...any) }) {
	if os.Geteuid() != 0 {
		t.Fatal("these tests start containers: run them as root")
	}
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
	needRoot(t)
	// nsrun is the program itself here, not this test: with the race detector each start
	// takes six times as long.
	program := func(t *testing.T, flags ...string) (bin string) {
		program := build(t, flags...)
		bin = filepath.Dir(program)
		if err := os.Link(program, filepath.Join(bin, "docker")); err != nil {
			t.Fatal(err)
		}
		return bin
	}
	t.Run("by descriptor", func(t *testing.T) { runScripts(t, "testdata/script", "", program(t)) })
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
		Cmds: map[string]func(*testscript.TestScript, bool, []string){"exits": exits},
	})
}

// exits runs a command and compares its exit code.
func exits(ts *testscript.TestScript, neg bool, args []string) {
	want, err := strconv.Atoi(args[0])
	if err != nil || neg {
		ts.Fatalf("usage: exits CODE COMMAND…")
	}
	got := 0
	var exit *exec.ExitError
	if err := ts.Exec(args[1], args[2:]...); errors.As(err, &exit) {
		got = exit.ExitCode()
	} else if err != nil {
		ts.Fatalf("%v", err)
	}
	if got != want {
		ts.Fatalf("exit code %d, want %d", got, want)
	}
}

// TestImports keeps the run path small: what is imported is initialised at every
// start, and net/http alone would cost half of one.
func TestImports(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", "-f", "{{if not .Standard}}{{.ImportPath}}{{end}}", ".").CombinedOutput()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, out)
	}
	allowed := strings.Fields(`golang.org/x/sys/unix
		github.com/clusterd/clusterd/agent/network github.com/clusterd/clusterd/unit/publish github.com/clusterd/clusterd/unit/run github.com/clusterd/clusterd/unit/suggest github.com/clusterd/clusterd/unit/textcheck github.com/clusterd/clusterd/unit/envfile github.com/clusterd/clusterd/unit/textcheck
		github.com/clusterd/clusterd/agent/image github.com/clusterd/clusterd/agent/runtime github.com/clusterd/clusterd/agent/healthcheck github.com/clusterd/clusterd/agent/healthcheck/keeper github.com/clusterd/clusterd/agent/healthcheck/watch github.com/clusterd/clusterd/unit/health
		github.com/clusterd/clusterd/agent/runtime/seccomp github.com/clusterd/clusterd/agent/kvfile github.com/clusterd/clusterd/agent/atomicfile github.com/clusterd/clusterd/agent/service
		github.com/clusterd/clusterd/agent/runtime/startlimit github.com/clusterd/clusterd/agent/runtime/rawcall
		github.com/clusterd/clusterd/agent/runtime/store github.com/clusterd/clusterd/agent/runtime/cgroup github.com/clusterd/clusterd/agent/runtime/oom github.com/clusterd/clusterd/agent/output github.com/clusterd/clusterd/agent/image/starttimeout github.com/clusterd/clusterd/cmd/escape github.com/clusterd/clusterd/cmd/release github.com/clusterd/clusterd/cmd/nsrun`)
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
