package healthd

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// bench is a machine's worth of containers.
type bench struct {
	t     testing.TB
	dir   string
	nsrun string
	store *runtime.Dir
}

func newBench(t testing.TB) *bench {
	t.Helper()
	needs.Root(t)
	b := &bench{t: t, dir: t.TempDir()}
	b.nsrun = filepath.Join(b.dir, "nsrun")
	if out, err := exec.Command("go", "build", "-ldflags=-s -w", "-o", b.nsrun, "../../../cmd/nsrun").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	busybox := needs.Program(t, "busybox", "busybox-static")
	program, err := os.ReadFile(busybox)
	if err != nil {
		t.Fatal(err)
	}
	bin := filepath.Join(b.dir, "root/bin")
	if err := os.MkdirAll(bin, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(bin, "busybox"), program, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, name := range strings.Fields("sh sleep ls touch rm true") {
		if err := os.Symlink("busybox", filepath.Join(bin, name)); err != nil {
			t.Fatal(err)
		}
	}
	b.store = runtime.NewDir(filepath.Join(b.dir, "state"), filepath.Join(b.dir, "state/run"))
	return b
}

func (b *bench) command(args ...string) *exec.Cmd {
	c := exec.Command(b.nsrun, args...)
	c.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "NSRUN_DIR=" + filepath.Join(b.dir, "state")}
	return c
}

// start starts a container in the background, for as long as the test runs.
func (b *bench) start(name string, flags ...string) {
	b.t.Helper()
	args := append([]string{"run", "--name", name, "--network=none", "--tmpfs=/tmp", "--rootfs", b.dir + "/root:O"}, flags...)
	c := b.command(append(args, "sleep", "10000")...)
	if err := c.Start(); err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() {
		_ = c.Process.Signal(syscall.SIGKILL)
		_ = c.Wait()
	})
}

func (b *bench) nsrun0(args ...string) {
	b.t.Helper()
	if out, err := b.command(args...).CombinedOutput(); err != nil {
		b.t.Fatalf("nsrun %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// status is what ps says of a container.
func (b *bench) status(name string) string {
	b.t.Helper()
	out, err := b.command("inspect", "-f", "{{.State.Status}} {{json .State.Health}}", name).Output()
	if err != nil {
		return ""
	}
	text := string(out)
	for _, word := range []string{"starting", "unhealthy", "healthy"} {
		if strings.Contains(text, `"Status":"`+word+`"`) {
			return word
		}
	}
	return strings.Fields(text)[0]
}

func (b *bench) until(what string, so func() bool) {
	b.t.Helper()
	for end := time.Now().Add(20 * time.Second); !so(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			b.t.Fatalf("not so in 20s: %s", what)
		}
	}
}

// run starts a keeper; the result ends it.
func (b *bench) run() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	k := New(Config{Dir: b.store, Nsrun: b.nsrun, TryProbe: noProbe, Log: slog.New(slog.NewTextHandler(b.said(), nil))})
	done := make(chan struct{})
	go func() { k.Run(ctx); close(done) }()
	return func() { cancel(); <-done }
}

func TestChecker(t *testing.T) {
	needs.Root(t)
	b := newBench(t)
	b.start("before", "--health-cmd", "true")
	b.until("it runs", func() bool { return b.status("before") == "starting" })
	stop := b.run()
	b.until("a container that was there is healthy", func() bool { return b.status("before") == "healthy" })

	const check = "while [ -e /tmp/hold ]; do sleep 0.05; done; ls /tmp/ok"
	b.start("web", "--health-cmd", check, "--health-interval", "200ms", "--health-retries", "2")
	b.until("a new one is unhealthy", func() bool { return b.status("web") == "unhealthy" })
	b.nsrun0("exec", "web", "touch", "/tmp/ok")
	b.until("it recovers", func() bool { return b.status("web") == "healthy" })

	b.start("killed", "--health-cmd", "sleep 77", "--health-interval", "100ms", "--health-timeout", "100ms", "--health-retries", "1", "--health-on-failure", "kill")
	b.until("one that hangs is killed", func() bool { return b.status("killed") == "exited" })
	stop()

	b.nsrun0("exec", "web", "touch", "/tmp/hold") // or two checks may fail before the status is read
	b.nsrun0("exec", "web", "rm", "/tmp/ok")
	defer b.run()()
	if got := b.status("web"); got != "healthy" {
		t.Errorf("after a restart it is %s at once", got)
	}
	b.nsrun0("exec", "web", "rm", "/tmp/hold")
	b.until("another keeper goes on", func() bool { return b.status("web") == "unhealthy" })
}

// BenchmarkChecker shows what checks cost: b.N of them, as many containers as fit.
func BenchmarkChecker(b *testing.B) {
	const containers = 100
	bench := newBench(b)
	for i := range containers {
		bench.start(fmt.Sprint("web", i), "--health-cmd", `["true","x"]`, "--health-interval", "1s")
	}
	bench.until("all run", func() bool {
		out, err := bench.command("ps", "-q").Output()
		return err == nil && strings.Count(string(out), "\n") == containers
	})
	defer bench.run()()
	time.Sleep(3 * time.Second)
	usage := func(who int) time.Duration {
		var u syscall.Rusage
		_ = syscall.Getrusage(who, &u)
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	b.ResetTimer()
	self, children := usage(syscall.RUSAGE_SELF), usage(syscall.RUSAGE_CHILDREN)
	const seconds = 10
	time.Sleep(seconds * time.Second)
	checks := float64(containers * seconds)
	b.ReportMetric(float64((usage(syscall.RUSAGE_SELF)-self).Microseconds())/checks, "keeper-µs/check")
	b.ReportMetric(float64((usage(syscall.RUSAGE_CHILDREN)-children).Microseconds())/checks, "children-µs/check")
}

// said is where a keeper's log goes.
func (b *bench) said() io.Writer {
	if t, ok := b.t.(*testing.T); ok {
		return t.Output()
	}
	return io.Discard
}
