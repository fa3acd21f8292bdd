package cli

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshmux"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/escape"
)

// Program is what all commands share.
type Program struct {
	Args           []string
	Stdout, Stderr io.Writer
	Getenv         func(string) string
	Connection     connection // what the flags say
	client         *api.Client
	tracker        *tracker                  // of client; nil for a saved cluster
	tunnels        map[string]*sshmux.Tunnel // by endpoint; all clients share them
	closeSaved     func()                    // ends the engine that answers for --snapshot
	Quiet, Debug   bool
	LateFailure    error        // the result of a command that returns nil, if a deferred check has set it
	Project        ProjectFlags // of clusterctl compose
	Report         *Report      // nil without --output json

	knownControl []registry.MachineID // seen as control machines by this command, whatever is remembered
	consent      consent
	isEmbedded   bool // standard input belongs to another command
}

// NewWithClient returns a program that has no environment, and uses a client that it must not close.
func NewWithClient(client *api.Client, args []string, out io.Writer) *Program {
	noVariables := func(string) string { return "" }
	return &Program{Args: args, Stdout: out, Stderr: out, Getenv: noVariables, client: client, isEmbedded: true}
}

// warningPrefix begins the line of a warning.
const warningPrefix = "clusterctl: warning: "

// Note tells the user something that is not a result. A warning also goes into the report.
func (p *Program) Note(format string, args ...any) {
	text := p.Project.AddToHints(fmt.Sprintf(format, args...))
	if warning, isWarning := strings.CutPrefix(text, warningPrefix); isWarning {
		p.Report.warn(warning)
	}
	if !p.Quiet {
		fmt.Fprintln(p.Stderr, text)
	}
}

// WarnAlways prints a warning that --quiet does not hide.
func (p *Program) WarnAlways(text string) {
	p.Report.warn(text)
	fmt.Fprintln(p.Stderr, warningPrefix+text)
}

// Colours says whether standard output gets colours.
func (p *Program) Colours() output.Colours {
	return output.Colours(output.IsTerminal(p.Stdout) && p.Getenv("NO_COLOR") == "" && p.Getenv("TERM") != "dumb")
}

// Live returns progress lines on standard error.
func (p *Program) Live() *output.Live {
	return output.NewLive(p.Stderr, p.Quiet || p.Getenv("TERM") == "dumb")
}

// Redraw shows a text in place of the one before.
func (p *Program) Redraw(text string) {
	file := output.TerminalOf(p.Stdout)
	if file == nil {
		fmt.Fprint(p.Stdout, text)
		return
	}
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	if _, height, err := term.GetSize(int(file.Fd())); err == nil && height > 2 {
		lines = output.FitRows(lines, height-1)
	}
	fmt.Fprint(p.Stdout, escape.Own("\x1b[H")+strings.Join(lines, escape.Own("\x1b[K\n"))+escape.Own("\x1b[K\n\x1b[J"))
}

// NoteStale reports a list that was answered from a copy: exit code 7, since it may
// have changed meanwhile.
func (p *Program) NoteStale(stale time.Duration) error {
	if stale <= 0 {
		return nil
	}
	p.Note("clusterctl: the cluster store does not answer; this is the state of %s ago", stale.Round(time.Second/10))
	return ExitStatus(api.ExitNoAnswer)
}

// Warn passes on what the control machine wants operators to know.
func (p *Program) Warn(notice string) {
	if notice != "" {
		p.Note("clusterctl: warning: %s", notice)
	}
}

// WarnEach prints each distinct warning once.
func (p *Program) WarnEach(warnings []string) {
	for _, text := range Unique(warnings, func(text string) string { return text }) {
		p.Warn(text)
	}
}

// NoteAll prints each text as a note.
func (p *Program) NoteAll(notes []string) {
	for _, n := range notes {
		p.Note("clusterctl: note: %s", n)
	}
}

// PrintList prints a list as [output.PrintList] does, then calls [Program.NoteStale].
func PrintList[T any](p *Program, t *output.TableFlags, columns func(full bool) []output.Column[T], rows []T, all any, stale time.Duration) error {
	if err := output.PrintList(p.Stdout, t, columns, rows, all); err != nil {
		return err
	}
	return p.NoteStale(stale)
}

// ExitStatus is an error that has nothing left to print: everything was said,
// or another program's exit code is passed on.
type ExitStatus int

func (e ExitStatus) Error() string { return fmt.Sprintf("exit status %d", int(e)) }

// ExitCode turns an error into what to exit with, by the table that
// `clusterctl help` shows.
func ExitCode(err error) int {
	if exit, ok := errors.AsType[ExitStatus](err); ok {
		return int(exit)
	}
	return api.ExitCode(err)
}

// Failure is an error that exits with the given code.
func Failure(exit int, format string, args ...any) error {
	return &api.Problem{Exit: exit, Message: fmt.Sprintf(format, args...)}
}

// UsageError is about the command line itself.
func UsageError(format string, args ...any) error {
	return Failure(api.ExitUsage, format, args...)
}

// Exit returns the [ExitStatus] for a code; nil for 0.
func Exit(code int) error {
	if code == 0 {
		return nil
	}
	return ExitStatus(code)
}

// JoinDistinct joins errors, each text once: instances of one template have the same
// things wrong with them.
func JoinDistinct(errs []error) error {
	return errors.Join(Unique(slices.DeleteFunc(errs, func(err error) bool { return err == nil }), error.Error)...)
}

// IsUnknownCall reports whether the clusterd that answered lacks a call. Only files named previous.go ask that.
func IsUnknownCall(err error) bool {
	p, ok := errors.AsType[*api.Problem](err)
	return ok && p.Status == http.StatusNotFound && p.Exit == api.ExitFailed
}

// LinuxOnly is the error of a command that can't work on this computer's system.
func LinuxOnly(command string) error {
	return Failure(api.ExitUsage, "%s: this command works only on Linux; run it on a Linux machine", command)
}
