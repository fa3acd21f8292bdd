//test:lab its tests boot machines
//test:benchtime 1x
package functional

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/failurelogs"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/functional/testutil/seal"
	"github.com/clusterd/clusterd/functional/testutil/seal/decoy"
)

// bin is where make build puts the programs, or where the environment says.
var bin = cmp.Or(os.Getenv("CLUSTERD_BIN"), "../bin")

// prefix begins the name of every lab these tests boot.
const prefix = "f-"

var (
	keep   = flag.Bool("keep", false, "leave the shared labs up after the tests")
	system = flag.String("system", "", "directory with the system that machines boot; empty: this host's")
	v2     = flag.Bool("cgroup-v2", false, "show machines nothing but cgroup v2")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if err := turns.open(); err != nil {
		fmt.Fprintf(os.Stderr, "functional tests: %v\n", err)
		os.Exit(1)
	}
	code := seal.Clients(m)
	if err := clusterPool.down(); err != nil {
		fmt.Fprintf(os.Stderr, "functional tests: take the shared labs down: %v\n", err)
		code = 1
	}
	os.Exit(code)
}

func TestHostIsLeftAlone(t *testing.T) {
	needs.Built(t, filepath.Join(bin, "clusterctl"), "build")
	decoy.Rerun(t, "^TestClientWithoutALabKnowsNoCluster$")
}

// TestClientWithoutALabKnowsNoCluster only lists contexts, so that it calls no cluster even if
// the seal is broken.
func TestClientWithoutALabKnowsNoCluster(t *testing.T) {
	program := needs.Built(t, filepath.Join(bin, "clusterctl"), "build")
	out, err := exec.CommandContext(t.Context(), program, "context").CombinedOutput()
	if err != nil || strings.Count(string(out), "://") != 1 || !strings.Contains(string(out), "unix:///proc/") {
		t.Errorf("want one endpoint, which leads nowhere; got %v:\n%s", err, out)
	}
}

// pool has the labs of the tests that kill nothing. Each test has one to itself
// while it runs; there are as many as tests that run at once.
type pool struct {
	mu   sync.Mutex
	free []*lab.Lab
	held []func()
}

var clusterPool pool

// cluster lends a cluster of three machines, once it is the test's turn.
func (s *pool) cluster(t *testing.T) *cluster {
	t.Helper()
	turns.wait(t, &turns.borrowed)
	l, err := s.borrow()
	if err != nil {
		t.Fatalf("boot a shared lab: %v", err)
	}
	t.Cleanup(func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.free = append(s.free, l)
	})
	failurelogs.Keep(t, l.Name(), bin)
	return newCluster(t, l)
}

// borrow returns a lab that no test uses, and boots one if there is none.
func (s *pool) borrow() (*lab.Lab, error) {
	s.mu.Lock()
	if last := len(s.free) - 1; last >= 0 {
		defer s.mu.Unlock()
		l := s.free[last]
		s.free = s.free[:last]
		return l, nil
	}
	name := fmt.Sprintf("%sshared%d", prefix, len(s.held)+1)
	release, err := lab.Hold(context.Background(), name)
	if err == nil {
		s.held = append(s.held, release)
	}
	s.mu.Unlock()
	if err != nil {
		return nil, err
	}
	return up(context.Background(), servers(lab.Options{Name: name}))
}

// down takes down what tests have booted: another run may have labs, too.
func (s *pool) down() error {
	if *keep {
		return nil
	}
	var errs []error
	for i, release := range s.held {
		_, err := lab.Down(fmt.Sprintf("%sshared%d", prefix, i+1))
		errs = append(errs, err)
		release()
	}
	return errors.Join(errs...)
}

// up boots a lab in place of one that an earlier run may have left.
func up(ctx context.Context, o lab.Options) (*lab.Lab, error) {
	if _, err := lab.Down(o.Name); err != nil {
		return nil, err
	}
	o.Bin, o.Link = cmp.Or(o.Bin, bin), true
	o.Machine.Root = *system
	o.Machine.CgroupV2 = o.Machine.CgroupV2 || *v2
	return lab.Up(ctx, o)
}

// ownCluster boots a cluster for a test that breaks something in it, or
// measures. With o.Keep, it stays up after the test.
func ownCluster(t testing.TB, o lab.Options) *cluster {
	t.Helper()
	needs.Lab(t, bin)
	o.Name = prefix + o.Name
	release, err := lab.Hold(t.Context(), o.Name)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(release)
	staysUp := o.Keep
	t.Cleanup(func() {
		if staysUp || *keep && t.Failed() {
			return
		}
		if _, err := lab.Down(o.Name); err != nil {
			t.Errorf("take the lab down: %v", err)
		}
	})
	failurelogs.Keep(t, o.Name, bin)
	o.Keep = true // after a failed boot, too
	l, err := up(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	return newCluster(t, l)
}

// servers makes the machines of a lab ordinary servers: they have a dropping firewall and
// systemd-resolved, and lose cached writes with their power. Tests of networks, the ingress,
// data and compose use it.
func servers(o lab.Options) lab.Options {
	o.Machine.Profile = lab.UFW
	o.Machine.DiskBytes = cmp.Or(o.Machine.DiskBytes, 16<<30)
	return o
}
