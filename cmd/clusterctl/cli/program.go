package cli

import (
	"fmt"
	"io"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/cmd/escape"
	"github.com/clusterd/clusterd/registry/api"
)

// Program is what all commands share.
type Program struct {
	Args           []string
	Stdout, Stderr io.Writer
	Getenv         func(string) string
	Connection     connection // what the flags say
	client         *api.Client
	closeSaved     func() // ends the engine that answers for --snapshot
	Quiet, Debug   bool
}

// Note tells the user something that is not a result.
func (p *Program) Note(format string, args ...any) {
	if p.Quiet {
		return
	}
	fmt.Fprintf(p.Stderr, format+"\n", args...)
}

func (p *Program) Colours() output.Colours {
	return output.Colours(output.IsTerminal(p.Stdout) && p.Getenv("NO_COLOR") == "" && p.Getenv("TERM") != "dumb")
}

func (p *Program) Live() *output.Live {
	l := &output.Live{Out: p.Stderr}
	if p.Getenv("TERM") != "dumb" {
		l.File = output.TerminalOf(p.Stderr)
	}
	return l
}

// Redraw shows a text in place of the one before.
func (p *Program) Redraw(text string) {
	file := output.TerminalOf(p.Stdout)
	if file == nil {
		fmt.Fprint(p.Stdout, text)
		return
	}
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	if _, height, err := term.GetSize(int(file.Fd())); err == nil && len(lines) >= height && height > 2 {
		more := len(lines) - height + 2
		lines = append(lines[:height-2], fmt.Sprintf("and %d more", more))
	}
	fmt.Fprint(p.Stdout, escape.Own("\x1b[H")+strings.Join(lines, escape.Own("\x1b[K\n"))+escape.Own("\x1b[K\n\x1b[J"))
}

// NoteStale reports a list that was answered from a copy: exit code 7, since it may
// have changed meanwhile.
func (p *Program) NoteStale(stale time.Duration) error {
	if stale <= 0 {
		return nil
	}
	p.Note("clusterctl: the registry does not answer; this is the state of %s ago", stale.Round(time.Second/10))
	return ExitStatus(api.ExitNoAnswer)
}

// Warn passes on what the control machine wants operators to know.
func (p *Program) Warn(notice string) {
	if notice != "" {
		p.Note("clusterctl: warning: %s", notice)
	}
}

func (p *Program) NoteAll(notes []string) {
	for _, n := range notes {
		p.Note("clusterctl: note: %s", n)
	}
}
