package oracle

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// Batch is projects that take each step together, in a new lab.
type Batch struct {
	Lab      *lab.Lab
	Probe    string // the path of the program
	Projects []*Project
	// Quiet is how long the reports must stay the same to be final, unless they are as expected.
	Quiet time.Duration
	// Timeout bounds each command, and each wait.
	Timeout time.Duration
	Log     func(string)
}

// Result is what a project has done.
type Result struct {
	History History
	Plan    string // with the warnings, before anything has run
	Output  string // of the commands that have failed
}

// run is a batch under one product.
type run struct {
	Batch
	members []*member
	// compose is the command that takes docker compose's arguments.
	compose string
	// ready succeeds on a machine once the product has come up.
	ready       string
	hasOverlays bool
	// isExpected says whether a member's report needs no further wait.
	isExpected func(*member, Step) bool
}

// commandsMax is how many projects run a command at once.
const commandsMax = 12

func (r *run) steps(ctx context.Context) (map[string]*Result, error) {
	for _, step := range Steps {
		begun := time.Now()
		if err := r.take(ctx, step); err != nil {
			return nil, fmt.Errorf("%s: %w", step, err)
		}
		taken := time.Now()
		if err := r.settle(ctx, step); err != nil {
			return nil, fmt.Errorf("after %s: %w", step, err)
		}
		r.Log(fmt.Sprintf("%s took %.0f s, and its reports %.0f s", step, taken.Sub(begun).Seconds(), time.Since(taken).Seconds()))
	}
	results := map[string]*Result{}
	for _, m := range r.members {
		results[m.Name] = &m.Result
	}
	return results, nil
}

var failedCheck = regexp.MustCompile(`release \d+ .*(never passed its healthcheck|its healthcheck fails)`)

func (r *run) take(ctx context.Context, step Step) error {
	verb := string(step)
	switch step {
	case Write:
		return r.observe(step, true)
	case Crash:
		return r.crash(ctx)
	case Reboot:
		return r.reboot(ctx)
	case Update:
		if err := r.writeOverrides(2); err != nil {
			return err
		}
		fallthrough
	case Up:
		verb = "up -d"
	}
	each(r.members, commandsMax, func(m *member) {
		if m.History.Failed(Up) && step != Down {
			return // its verdict is certain, and another timeout would hold up the batch
		}
		out, err := r.shell(ctx, "m1", fmt.Sprintf("cd %s && exec %s -p %s -f %s -f %s %s", quote(m.dir()), r.compose, m.Name, quote(path.Base(m.File)), m.overridePath(), verb))
		if err != nil {
			m.Output += fmt.Sprintf("== %s\n%s", step, out)
			m.History[step] = Report{failure: fails}
			if failedCheck.MatchString(out) {
				m.History[step][failure] = failsCheck
			}
		}
	})
	return ctx.Err()
}

// settle observes until the reports are final.
func (r *run) settle(ctx context.Context, step Step) error {
	last, since := map[*member]Report{}, time.Now()
	err := r.until(ctx, func() (bool, error) {
		begun := time.Now()
		if err := r.observe(step, false); err != nil {
			return false, err
		}
		areExpected := true
		for _, m := range r.members {
			if m.History.Failed(Up) {
				continue
			}
			if before, ok := last[m]; !ok || !maps.Equal(before, m.History[step]) {
				last[m], since, areExpected = m.History[step], time.Now(), false
			}
			if !hasRestarted(m, step) { // on a busy host, nothing may change for long
				since = time.Now()
			}
			areExpected = areExpected && r.isExpected(m, step)
		}
		return areExpected || begun.Sub(since) > r.Quiet, nil
	})
	if errors.Is(err, errTimeout) {
		r.Log(fmt.Sprintf("the reports after %s keep changing; the last ones count", step))
		return nil
	}
	return err
}

// crash spares a service whose namespaces others have joined: with docker, a race would decide
// whether they get the old or the new ones.
func (r *run) crash(ctx context.Context) error {
	found, err := processes(r.Lab)
	if err != nil {
		return err
	}
	var victims []process
	for _, m := range r.members {
		for _, s := range m.services() {
			if !m.isJoined(s.Name) {
				victims = append(victims, found[m.identity(s.Name)]...)
			}
		}
	}
	for _, p := range victims {
		_ = syscall.Kill(p.pid, syscall.SIGKILL) // it may have ended with another
	}
	return r.until(ctx, func() (bool, error) {
		return !slices.ContainsFunc(victims, func(p process) bool { return syscall.Kill(p.pid, 0) == nil }), nil
	})
}

func (r *run) reboot(ctx context.Context) error {
	before, err := r.Lab.Status()
	if err != nil {
		return err
	}
	each(before, len(before), func(m lab.Machine) {
		_, _ = r.shell(ctx, m.Name, "systemctl --no-block --job-mode=replace-irreversibly start reboot.target") // the reboot may kill it
	})
	for i, m := range before {
		var notReady error
		err := r.until(ctx, func() (bool, error) {
			now, err := r.Lab.Status()
			if err != nil || now[i].Boots == m.Boots {
				return false, err
			}
			_, notReady = r.shell(ctx, m.Name, "systemctl is-active oracle-probe && "+r.ready)
			return notReady == nil, nil
		})
		if err != nil {
			return fmt.Errorf("wait for %s: %w", m.Name, errors.Join(err, notReady))
		}
	}
	return nil
}

func (m *member) overridePath() string { return path.Join(home, m.Name+".yaml") }

func (r *run) writeOverrides(version int) error {
	for _, m := range r.members {
		if err := os.WriteFile(r.onHost("m1", m.overridePath()), []byte(m.override(version, r.hasOverlays)), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// onHost returns where the host finds a path below a machine's /srv.
func (r *run) onHost(machine, file string) string {
	return filepath.Join(r.Lab.Dir(machine), "..", file)
}

// shell runs a script on a machine, without any variable of the host.
func (r *run) shell(ctx context.Context, machine, script string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	var out bytes.Buffer
	code, err := r.Lab.Shell(ctx, machine, []string{"sh", "-ec", "unset TERM LANG COLORTERM; umask 022\n" + script}, nil, &out, &out)
	if err != nil {
		fmt.Fprintln(&out, err)
	} else if code != 0 {
		err = fmt.Errorf("on %s: exit code %d: %s", machine, code, &out)
	}
	return out.String(), err
}

var errTimeout = errors.New("timed out")

func (r *run) until(ctx context.Context, isDone func() (bool, error)) error {
	for begun := time.Now(); time.Since(begun) < r.Timeout; {
		if done, err := isDone(); done || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(min(time.Second/2+time.Since(begun)/4, 3*time.Second)):
		}
	}
	return errTimeout
}

// each calls do for all items, for atOnce of them at a time.
func each[T any](items []T, atOnce int, do func(T)) {
	var all sync.WaitGroup
	slots := make(chan struct{}, atOnce)
	for _, item := range items {
		slots <- struct{}{}
		all.Go(func() {
			do(item)
			<-slots
		})
	}
	all.Wait()
}
