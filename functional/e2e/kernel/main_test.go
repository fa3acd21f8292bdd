package kernel

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

var guest = flag.Bool("guest", false, "this is the virtual machine of guest.sh")

// soon is how long anything may take, by the guest's clock.
const soon = 2 * time.Minute

// config keeps machines alive while the guest's only processor is busy.
const config = "[Clusterd]\nMachineLease=30s\nEngineLease=30s\n"

// machines are m1 and m2, which all tests share.
var machines *lab.Lab

func TestMain(m *testing.M) {
	flag.Parse()
	if !*guest {
		fmt.Println("these tests change the kernel, so they run only in a virtual machine: make test-all TESTS=TestKernelOf")
		return
	}
	m.Run() // the lab ends with the guest
}

// labIsUp boots the lab for the first test that uses it.
var labIsUp = sync.OnceValue(func() error { return boot(context.Background()) })

// server names the guest itself, where a machine is asked for.
const server = "the guest"

// boot starts one machine after the other: the guest has one processor.
func boot(ctx context.Context) (err error) {
	machines, err = lab.Up(ctx, lab.Options{Machines: 1, Bin: "/usr/bin", Link: true, Config: config, Progress: os.Stdout})
	if err == nil {
		_, err = machines.Add(ctx, lab.Kind{})
	}
	return err
}

// try runs a shell script on a machine, and returns its output and exit code.
func try(t *testing.T, machine, script string) (string, int) {
	t.Helper()
	if machine == server {
		cmd := exec.Command("timeout", fmt.Sprint(2*soon.Seconds()), "sh", "-ec", script)
		out, _ := cmd.CombinedOutput() // the exit code says it
		return strings.TrimSpace(string(out)), cmd.ProcessState.ExitCode()
	}
	if err := labIsUp(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), soon) // cleanups call it, too
	defer cancel()
	var out bytes.Buffer
	code, err := machines.Shell(ctx, machine, []string{"sh", "-ec", script}, nil, &out, &out)
	if err != nil {
		t.Fatalf("on %s: %s: %v\n%s", machine, script, err, &out)
	}
	return strings.TrimSpace(out.String()), code
}

// run runs a script that must succeed.
func run(t *testing.T, machine, script string) string {
	t.Helper()
	out, code := try(t, machine, script)
	if code != 0 {
		t.Fatalf("on %s: %s: exit code %d\n%s", machine, script, code, out)
	}
	return out
}

// await repeats a script until its output contains want, and returns that output.
func await(t *testing.T, machine, script, want string) string {
	t.Helper()
	for deadline := time.Now().Add(soon); ; <-time.After(time.Second) {
		out, _ := try(t, machine, script)
		if strings.Contains(out, want) {
			return out
		}
		if time.Now().After(deadline) {
			t.Fatalf("on %s: %s: no %q within %v; last seen:\n%s", machine, script, want, soon, out)
		}
	}
}

// write puts a unit file on m1, and returns its path there.
func write(t *testing.T, name, text string) string {
	t.Helper()
	path := "/srv/" + name
	run(t, "m1", "cat >"+path+" <<'EOF'\n"+text+"\nEOF")
	return path
}

// start runs a busybox container on a machine until the test ends. keys are further lines of
// [Container]; other sections may follow them.
func start(t *testing.T, machine, name, keys string) {
	t.Helper()
	path := write(t, name+".container", fmt.Sprintf(
		"[X-Cluster]\nMachineMetadata=hostname=%s\n[Service]\nTimeoutStartSec=%.0f\n[Container]\nImage=busybox\nContainerName=%s\nRunInit=yes\n%s",
		machine, soon.Seconds(), name, keys))
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := exec.Command("journalctl", "-D", machines.Dir(machine)+"/log/journal", "-n", "60",
				"-u", "clusterd*", "-u", "*-network.service", "-u", name).CombinedOutput()
			t.Logf("the journal of %s:\n%s", machine, out)
		}
		run(t, "m1", "clusterctl destroy --no-block "+name) // its machine may be off
	})
	run(t, "m1", "clusterctl start "+path)
}
