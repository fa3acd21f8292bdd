package upgradecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/attention"
)

const (
	pollEvery = time.Second
	// steadyFor is how long a machine has to stay well. A clusterd that crashes is back in a second.
	steadyFor = 3 * time.Second
	// passingMax is how long the effects of a restart may last, such as a standby that is behind.
	passingMax = 15 * time.Second
	// checkMax bounds one check of a machine or the cluster.
	checkMax = time.Minute
)

// upgrade carries out a plan.
type upgrade struct {
	*cli.Program
	options
	health func(context.Context) (health, error)
	backUp func(context.Context) error
	// ignored and warned have the subjects of serious problems and of warnings that the user was shown.
	ignored, warned map[string]bool
}

func (u *upgrade) run(ctx context.Context, p plan) error {
	u.ignored, u.warned = map[string]bool{}, map[string]bool{}
	h, err := u.checkFirst(ctx, p)
	if err != nil {
		return unchanged(err)
	}
	u.show(p, h)
	u.reportPlan(p)
	if len(p.steps) == 0 || u.dryRun {
		return nil
	}
	if !u.yes {
		if err := u.Confirm(ctx, verb, "Upgrade "+output.Plural(len(p.steps), "machine", "machines")+"?"); err != nil {
			return err
		}
	}
	if err := u.backUp(ctx); err != nil {
		return unchanged(fmt.Errorf("back up the cluster: %w", err))
	}
	for i, s := range p.steps {
		if err := u.carryOut(ctx, s); err != nil {
			return failure(err, "%s: stopped at %s: %v\nUpgraded: %s. Not begun: %s. To go on, run the command again; to go back, see clusterctl help upgrade",
				verb, s.name(), err, names(p.steps[:i]), names(p.steps[i+1:]))
		}
		u.reportUpgrade(s)
		fmt.Fprintf(u.Stdout, "Machine %s upgraded to %s\n", s.name(), s.to.Version)
	}
	return nil
}

func names(steps []step) string {
	return cmp.Or(strings.Join(output.Map(steps, step.name), ", "), "none")
}

// failure has the exit code of its cause.
func failure(cause error, format string, args ...any) error {
	text := fmt.Sprintf(format, args...)
	if errors.Is(cause, context.Canceled) {
		text = strings.ReplaceAll(text, context.Canceled.Error(), "interrupted")
	}
	return cli.Failure(api.ExitCode(cause), "%s", text)
}

func unchanged(err error) error { return failure(err, "%s: nothing is changed: %v", verb, err) }

// checkFirst refuses a cluster that isn't well. It waits a little, since an interrupted upgrade may
// have just restarted a machine.
func (u *upgrade) checkFirst(ctx context.Context, p plan) (h health, err error) {
	err = poll(ctx, min(passingMax, u.timeout), func(ctx context.Context) (err error) {
		if h, err = u.health(ctx); err != nil {
			return err
		}
		for _, m := range p.machines() {
			h.problems = append(h.problems, m.services.failures(m)...)
			if err := m.checkMember(ctx); err != nil {
				h.problems = append(h.problems, attention.Problem{About: m.name(), What: "can't " + err.Error(), Next: "clusterctl doctor", Bad: true, Subject: "member " + string(m.ID)})
			}
		}
		if err := u.checkProblems(h); err != nil && !u.ignoreProblems {
			return fmt.Errorf("the cluster is not well; fix this first, or add --ignore-problems:\n%w", err)
		}
		if len(p.steps) == 0 {
			return nil
		}
		return h.canSpare(p.steps[0].machine)
	})
	return h, err
}

func (u *upgrade) show(p plan, h health) {
	for _, m := range p.current {
		fmt.Fprintf(u.Stdout, "keep     %s: it has %s already\n", m.name(), cmp.Or(m.version(), m.Software))
	}
	if len(p.steps) == 0 {
		return
	}
	fmt.Fprintf(u.Stdout, "back up  the cluster store with the cluster's keys, but no volumes, below %s\n", u.backupDir)
	for _, s := range p.steps {
		fmt.Fprintf(u.Stdout, "upgrade  %s (%s) from %s to %s\n", s.name(), s.target, cmp.Or(s.version(), s.Software), s.to.Version)
	}
	u.WarnEach(p.warnings(h.machines))
	serious, warnings := h.findings()
	u.warnOnce(serious, u.ignored)
	u.warnOnce(warnings, u.warned)
}

func (u *upgrade) warnOnce(problems []attention.Problem, shown map[string]bool) {
	for _, p := range without(problems, shown) {
		u.Warn(describe(p))
		shown[p.Subject] = true
	}
}

func without(problems []attention.Problem, subjects map[string]bool) []attention.Problem {
	return slices.DeleteFunc(slices.Clone(problems), func(p attention.Problem) bool { return subjects[p.Subject] })
}

// checkProblems returns the serious problems that the user hasn't chosen to ignore.
func (u *upgrade) checkProblems(h health) error {
	serious, _ := h.findings()
	return errors.Join(output.Map(without(serious, u.ignored), func(p attention.Problem) error { return errors.New(describe(p)) })...)
}

func (u *upgrade) carryOut(ctx context.Context, s step) error {
	u.Note("%s: copying the package", s.name())
	if err := s.host.upload(ctx, s.to); err != nil {
		return fmt.Errorf("it is unchanged: copy the package: %w", err)
	}
	// The user's answer and the copy may have taken minutes.
	err := poll(ctx, u.timeout, func(ctx context.Context) error {
		h, err := u.health(ctx)
		return cmp.Or(err, u.checkProblems(h), h.canSpare(s.machine))
	})
	if err != nil {
		return fmt.Errorf("it is unchanged: %w", err)
	}
	u.Note("%s: installing", s.name())
	notes, err := s.host.install(ctx, s.to)
	for _, note := range notes {
		u.Warn(s.name() + ": " + note)
	}
	if err != nil {
		return fmt.Errorf("install the package: %w", err)
	}
	u.Note("%s: waiting until it is well", s.name())
	if err := u.awaitWell(ctx, s.machine); err != nil {
		return fmt.Errorf("it has the package, but is not known to be well: %w", err)
	}
	return nil
}

// awaitWell returns once a machine and the cluster have been well for a while, in one run of its
// clusterd. New warnings get the time to pass, and are shown if they don't.
func (u *upgrade) awaitWell(ctx context.Context, m machine) error {
	deadline := time.Now().Add(u.timeout)
	var steadyRun string
	var since time.Time
	for {
		var run string
		var h health
		err := poll(ctx, time.Until(deadline), func(ctx context.Context) (err error) {
			if run, h, err = u.checkMachine(ctx, m); err != nil {
				steadyRun = ""
			}
			return err
		})
		if err != nil {
			return err
		}
		if run != steadyRun {
			if !since.IsZero() && time.Now().After(deadline) {
				return errors.New("its clusterd keeps restarting; see there: journalctl -u clusterd")
			}
			steadyRun, since = run, time.Now()
		}
		_, warnings := h.findings()
		needed := steadyFor
		if len(without(warnings, u.warned)) > 0 {
			needed = passingMax
		}
		if time.Since(since) >= needed {
			u.warnOnce(warnings, u.warned)
			return nil
		}
		if err := pause(ctx); err != nil {
			return err
		}
	}
}

// checkMachine asks the machine before the cluster. The client's endpoint may be this machine,
// and each failed call would cost a login.
func (u *upgrade) checkMachine(ctx context.Context, m machine) (run string, h health, _ error) {
	s, err := m.host.services(ctx)
	switch {
	case err != nil:
		return "", h, err
	case s.state != "active":
		return "", h, fmt.Errorf("its clusterd is %s; see there: journalctl -u clusterd", s.state)
	case len(s.outdated) > 0:
		return "", h, fmt.Errorf("%s still runs the old program; see there: journalctl -u %[1]s", s.outdated[0])
	}
	if err := m.checkMember(ctx); err != nil {
		return "", h, err
	}
	if h, err = u.health(ctx); err != nil {
		return "", h, err
	}
	h.problems = append(h.problems, s.failures(m)...)
	return s.run, h, cmp.Or(h.hasBack(m, s.version), u.checkProblems(h))
}

// poll checks at least once, and returns the last error if no check succeeds within the limit.
func poll(ctx context.Context, limit time.Duration, check func(context.Context) error) error {
	for deadline := time.Now().Add(limit); ; {
		bounded, cancel := context.WithTimeout(ctx, checkMax)
		err := check(bounded)
		cancel()
		isFinal := errors.Is(err, sshhost.ErrDisconnected) || api.ExitCode(err) == api.ExitRefused
		if err == nil || isFinal || !time.Now().Before(deadline) {
			return err
		}
		if err := pause(ctx); err != nil {
			return err
		}
	}
}

func pause(ctx context.Context) error {
	select {
	case <-ctx.Done():
	case <-time.After(pollEvery):
	}
	return ctx.Err()
}
