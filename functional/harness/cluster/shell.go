package cluster

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// On runs a command on a machine and returns what it printed and its exit code.
func (c *Cluster) On(machine string, argv ...string) (string, int) {
	c.Helper()
	var out bytes.Buffer
	code, err := c.Lab.Shell(c.Context(), machine, argv, nil, &out, &out)
	if err != nil {
		c.Fatalf("on %s: %s: %v", machine, strings.Join(argv, " "), err)
	}
	return strings.TrimRight(out.String(), "\n"), code
}

// Must runs a command on a machine that must succeed.
func (c *Cluster) Must(machine string, argv ...string) string {
	c.Helper()
	out, code := c.On(machine, argv...)
	if code != 0 {
		c.Fatalf("on %s: %s: exit code %d: %s", machine, strings.Join(argv, " "), code, out)
	}
	return out
}

// Journal is what a machine's journal has of units, with all that was sent to it before the call.
func (c *Cluster) Journal(machine string, units ...string) string {
	c.Helper()
	c.Must(machine, "journalctl", "--sync")
	args := []string{"journalctl", "-o", "cat"}
	for _, u := range units {
		args = append(args, "-u", u)
	}
	return c.Must(machine, args...)
}

// Allow opens ports in the ufw of all machines, as the manual asks for programs that listen on
// a machine itself.
func (c *Cluster) Allow(ports string) {
	c.Helper()
	for _, m := range c.Running() {
		c.Must(m, "ufw", "allow", ports)
	}
}

// RunHere runs a command on the host; it must succeed.
func RunHere(t testing.TB, name string, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
}

// Bring puts a file into a machine's /root.
func (c *Cluster) Bring(machine, name, file string) {
	c.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		c.Fatal(err)
	}
	c.Pipe(machine, content, "cat >/root/"+name)
}

// Pipe runs a script on a machine, and gives it something to read.
func (c *Cluster) Pipe(machine string, in []byte, script string) {
	c.Helper()
	var out bytes.Buffer
	code, err := c.Lab.Shell(c.Context(), machine, []string{"sh", "-c", script}, bytes.NewReader(in), &out, &out)
	if err != nil || code != 0 {
		c.Fatalf("on %s: %s: exit code %d, %v: %s", machine, script, code, err, &out)
	}
}

// InstallCaller puts testdata/caller on all machines.
func (c *Cluster) InstallCaller() { c.Install("caller") }

// Install puts a program of testdata into /var/lib on all machines.
func (c *Cluster) Install(program string) {
	c.Helper()
	for _, m := range c.Running() {
		c.InstallHelper(m, program, program)
		c.Must(m, "sync", "/var/lib/"+program, "/var/lib") // it must outlive a power cut
	}
}

// Beside runs a script in the lab's own network namespace, which has the other end of each machine's link.
func (c *Cluster) Beside(script string) string {
	c.Helper()
	out, err := exec.Command("nsenter", "--net="+c.Lab.Netns(), "sh", "-c", script).CombinedOutput()
	if err != nil {
		c.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

// InstallHelper copies a program of make lab-helpers to a path below a machine's /var/lib.
func (c *Cluster) InstallHelper(machine, program, path string) {
	c.Helper()
	built := needs.Built(c, filepath.Join("bin/helpers", program), "lab-helpers")
	if out, err := exec.Command("install", "-D", built,
		filepath.Join(c.Lab.Dir(machine), "lib", path)).CombinedOutput(); err != nil {
		c.Fatalf("install %s: %v: %s", program, err, out)
	}
}

// Everywhere runs a command on all machines.
func (c *Cluster) Everywhere(argv ...string) {
	c.Helper()
	for _, m := range c.Running() {
		c.Must(m, argv...)
	}
}

// Script runs a shell script on a machine, which must succeed, and returns what
// it printed.
func (c *Cluster) Script(machine, text string) string {
	c.Helper()
	return c.Must(machine, "bash", "-euc", text)
}

// Write puts a file on a machine that only root may read.
func (c *Cluster) Write(machine, path, text string) {
	c.Helper()
	c.Must(machine, "sh", "-euc", `umask 077; mkdir -p "$(dirname "$1")"; printf %s "$2" >"$1"`, "write", path, text)
}
