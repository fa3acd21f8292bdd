package cluster

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// Cluster is a lab's cluster as a test or benchmark sees it: through clusterctl.
type Cluster struct {
	testing.TB
	Lab *lab.Lab
	// Bin is where its clusterctl is; empty: where all programs do.
	Bin string
	// At is the machine that clusterctl asks; empty: any.
	At string
	// Env is added to the environment of clusterctl.
	Env []string
}

// New returns the cluster of a lab that is up. Its methods fail t.
func New(t testing.TB, l *lab.Lab) *Cluster { return &Cluster{TB: t, Lab: l} }

// With is the same cluster, asked by the clusterctl of another directory, at
// one machine.
func (c *Cluster) With(bin, at string) *Cluster {
	return &Cluster{TB: c.TB, Lab: c.Lab, Bin: bin, At: at}
}

// Result is what a command did.
type Result struct {
	Stdout, Stderr string
	Code           int
}

func (r Result) String() string {
	return fmt.Sprintf("exit code %d\nstdout: %s\nstderr: %s", r.Code, r.Stdout, r.Stderr)
}

// Try runs clusterctl on the host and returns what came of it.
func (c *Cluster) Try(args ...string) Result {
	c.Helper()
	return c.TryIn("", args...)
}

// noSettings is a configuration for clusterctl that names no cluster.
const noSettings = "functional/testdata/clusterctl.conf"

// TryIn runs clusterctl in a directory of the host, where it may find files.
func (c *Cluster) TryIn(dir string, args ...string) Result {
	c.Helper()
	program, err := filepath.Abs(filepath.Join(cmp.Or(c.Bin, Bin), "clusterctl"))
	if err != nil {
		c.Fatal(err)
	}
	settings, err := filepath.Abs(noSettings)
	c.Check(err)
	cmd := exec.CommandContext(c.Context(), program, args...)
	var out, errs bytes.Buffer
	cmd.Dir = dir
	cmd.Stdout = &out
	cmd.Stderr = &errs
	cmd.Env = append(slices.Concat(os.Environ(), c.Env), "CLUSTERD_LAB="+c.Lab.Name())
	cmd.Env = append(cmd.Env, "CLUSTERCTL_CONFIG="+settings) // in place of the host's file
	if c.At != "" {
		cmd.Env = append(cmd.Env, "CLUSTERCTL_ENDPOINT=unix://"+c.Lab.Socket(c.At))
	}
	err = cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		c.Fatalf("run clusterctl: %v", err)
	}
	return Result{out.String(), errs.String(), cmd.ProcessState.ExitCode()}
}

// Ctl runs clusterctl, which must succeed, and returns what it printed.
func (c *Cluster) Ctl(args ...string) string {
	c.Helper()
	r := c.Try(args...)
	if r.Code != 0 {
		c.Fatalf("clusterctl %s: %v", strings.Join(args, " "), r)
	}
	return r.Stdout
}

var advisedConsent = regexp.MustCompile(`add (--unprotect=\S+)`)

// Agreeing is Ctl for a command that may end a protection. It adds the flag that a refusal advises.
func (c *Cluster) Agreeing(args ...string) string {
	c.Helper()
	r := c.Try(args...)
	if advice := advisedConsent.FindStringSubmatch(r.Stderr); r.Code == 5 && advice != nil {
		return c.Ctl(append(args, advice[1])...)
	}
	if r.Code != 0 {
		c.Fatalf("clusterctl %s: %v", strings.Join(args, " "), r)
	}
	return r.Stdout
}

// In runs clusterctl in a directory; it must succeed.
func (c *Cluster) In(dir string, args ...string) string {
	c.Helper()
	r := c.TryIn(dir, args...)
	if r.Code != 0 {
		c.Fatalf("clusterctl %s: %v", strings.Join(args, " "), r)
	}
	return r.Stdout
}

// Refused runs clusterctl, which must fail with the code and say all of words.
func (c *Cluster) Refused(code int, words []string, args ...string) {
	c.Helper()
	r := c.Try(args...)
	if r.Code != code {
		c.Errorf("clusterctl %s: want exit code %d, got %v", strings.Join(args, " "), code, r)
	}
	for _, w := range words {
		if !strings.Contains(r.Stderr, w) {
			c.Errorf("clusterctl %s: want it to say %q, got %v", strings.Join(args, " "), w, r)
		}
	}
}

// Read decodes what a list command prints. An answer from a copy (exit code 7)
// is one, too: the registry may be what the test has broken.
func (c *Cluster) Read(into any, args ...string) {
	c.Helper()
	r := c.Try(args...)
	if r.Code != 0 && r.Code != 7 {
		c.Fatalf("clusterctl %s: %v", strings.Join(args, " "), r)
	}
	if r.Stdout == "" {
		return
	}
	if err := json.Unmarshal([]byte(r.Stdout), into); err != nil {
		c.Fatalf("clusterctl %s: %v: %v", strings.Join(args, " "), err, r)
	}
}

// Check ends the test if err is not nil.
func (c *Cluster) Check(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}
