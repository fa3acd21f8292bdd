package tools

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// Config is what a Runner works with.
type Config struct {
	// HasOwn says whether the machine has a unit of that name that is not the cluster's; nil: it has none.
	HasOwn  func(unit.Name) bool
	UnitDir string // where the cluster's unit files are
	Nsrun   string // the program that enters a unit
	// Restarts returns the cluster's units on this machine, with the restart count of each.
	Restarts func() map[unit.Name]uint32
	Log      *slog.Logger
}

// Runner runs systemd's programs. Make it with New.
type Runner struct {
	Config
	verifies chan struct{} // one slot for each run of systemd-analyze
	verdicts verdicts
}

// New returns a Runner.
func New(c Config) *Runner {
	return &Runner{Config: c, verifies: make(chan struct{}, verifiesMax), verdicts: verdicts{known: map[[sha256.Size]byte]string{}}}
}

// Journal writes what journalctl(1) shows of a unit to w, until its end or,
// when following, until ctx ends, which is not an error.
func (t *Runner) Journal(ctx context.Context, u unit.Name, o api.JournalOptions, w io.Writer) error {
	args := append([]string{"--no-pager", "--quiet", "--lines=" + lines(o.Lines)}, unitMatches(string(u))...)
	if o.Follow {
		args = append(args, "--follow")
	}
	if o.Output != "" {
		args = append(args, "--output="+o.Output)
	}
	if o.Since != "" {
		args = append(args, "--since="+o.Since)
	}
	out := w
	switch {
	case o.Output == "json":
		out = &withoutPrivateFields{to: w}
	case printsAllFields(o.Output):
		args = append(args, "--output-fields="+publicFields)
	}
	_, err := runTool(ctx, 0, out, out, "journalctl", args...)
	if err != nil {
		return fmt.Errorf("read journal of %s: %w", u, err)
	}
	return nil
}

// unitMatches are journalctl's flags for the entries of a unit, and of its stand-in.
func unitMatches(name string) []string {
	flags := []string{"--unit=" + name}
	if standIn := unit.Name(name).StandIn(); standIn.Type() == "service" && len(standIn) <= unit.NameMax {
		flags = append(flags, "--unit="+string(standIn))
	}
	return flags
}

// Status writes what systemctl(1) says of a unit to w, and returns systemctl's
// exit code: 0 active, 3 not active, 4 unknown.
func (t *Runner) Status(ctx context.Context, u unit.Name, w io.Writer) (exit int, err error) {
	exit, err = Run(ctx, w, "systemctl", "status", "--no-pager", "--full", "--lines=10", "--", string(u))
	if err != nil && exit == 0 {
		return 1, fmt.Errorf("status of %s: %w", u, err)
	}
	return exit, nil
}

// Text writes the unit's file as it was submitted.
func (t *Runner) Text(_ context.Context, u unit.Name, w io.Writer) error {
	text, err := os.ReadFile(filepath.Join(t.UnitDir, string(u)))
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("text of %s: this machine has no file from the cluster for it: %w", u, registry.ErrNotFound)
	}
	if src, rendered := container.Source(text); rendered {
		text = src
	}
	if err == nil {
		_, err = w.Write(text)
	}
	return err
}

// Env is the environment in which systemd's programs print plain text.
func Env() []string {
	return []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C.UTF-8", "SYSTEMD_COLORS=0", "SYSTEMD_URLIFY=0"}
}

// Run runs one of systemd's programs. An exit code other than 0 comes with an error.
func Run(ctx context.Context, w io.Writer, program string, args ...string) (int, error) {
	return runTool(ctx, time.Second, w, w, program, args...)
}

// runTool is Run with a limit on how long output is awaited after the program has ended;
// 0 waits for all of it, for a reader that may be slow.
func runTool(ctx context.Context, waitDelay time.Duration, stdout, stderr io.Writer, program string, args ...string) (int, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = Env()
	cmd.Stdout, cmd.Stderr = stdout, stderr
	cmd.WaitDelay = waitDelay
	err := cmd.Run()
	var exit *exec.ExitError
	switch {
	case err == nil, ctx.Err() != nil:
		return 0, nil
	case errors.As(err, &exit) && exit.Exited():
		return exit.ExitCode(), fmt.Errorf("%s: exit code %d", program, exit.ExitCode())
	}
	return 0, fmt.Errorf("%s: %w", program, err)
}

// Order makes systemctl(1) do something with a unit, writes what it says to w, and returns
// its exit code.
func (t *Runner) Order(ctx context.Context, u unit.Name, o api.Order, w io.Writer) (exit int, err error) {
	if err := o.Check(); err != nil {
		return 0, err
	}
	args := []string{o.Verb, "--no-pager"}
	for _, p := range o.Properties {
		args = append(args, "--property="+p)
	}
	if o.Signal != "" {
		args = append(args, "--signal="+o.Signal)
	}
	if o.Whom != "" {
		args = append(args, "--kill-who="+o.Whom) // newer versions accept this, too
	}
	args = append(args, "--", string(u))
	for _, other := range o.Also {
		args = append(args, string(other))
	}
	exit, err = Run(ctx, w, "systemctl", args...)
	if err != nil && exit == 0 {
		return 1, fmt.Errorf("%s %s: %w", o.Verb, u, err)
	}
	return exit, nil
}

// Entries writes entries of this machine's journal to w in journalctl's JSON form, until
// the last one or, when following, until ctx ends, which is not an error.
func (t *Runner) Entries(ctx context.Context, r api.JournalRequest, w io.Writer) error {
	if err := checkMatches(r.Fields); err != nil {
		return err
	}
	var said strings.Builder
	exit, err := runTool(ctx, 0, &withoutPrivateFields{to: w}, &said, "journalctl", journalArgs(r)...)
	if exit == 1 && said.Len() == 0 {
		return nil // nothing matches --grep
	} else if err != nil && said.Len() > 0 { // of a pattern or a time that it doesn't understand
		return api.BadRequest("read journal: %s", strings.TrimSpace(said.String()))
	} else if err != nil {
		return fmt.Errorf("read journal: %w", err)
	}
	return nil
}

// journalArgs asks journalctl(1) for what a request does.
func journalArgs(r api.JournalRequest) []string {
	args := []string{"--no-pager", "--quiet", "--all", "--output=json", "--lines=" + lines(r.Lines)}
	flag := func(name, value string) {
		if value != "" {
			args = append(args, "--"+name+"="+value)
		}
	}
	for _, u := range r.Units {
		args = append(args, unitMatches(u)...)
	}
	if len(r.Show) > 0 {
		flag("output-fields", strings.Join(r.Show, ","))
	}
	for _, after := range r.After { // this machine's
		flag("after-cursor", after)
	}
	if len(r.After) == 0 { // journalctl takes one of them
		flag("since", r.Since)
	}
	flag("until", r.Until)
	flag("priority", r.Priority)
	flag("grep", r.Grep)
	flag("boot", r.Boot)
	if r.Follow {
		args = append(args, "--follow")
	} else if r.Reverse {
		args = append(args, "--reverse")
	}
	args = append(args, "--")
	for i, fields := range r.Fields {
		if i > 0 {
			args = append(args, "+")
		}
		args = append(args, fields...)
	}
	return args
}

func lines(n int) string {
	if n < 0 {
		return "all"
	}
	return strconv.Itoa(n)
}
