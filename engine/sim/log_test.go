package sim

import (
	"context"
	"log/slog"
	"slices"
	"testing"
)

// log is a program's log, as a part of the story. It ends with a crash: what the program's
// goroutines still say while they are cancelled is up to the scheduler.
func (l *link) log() *slog.Logger {
	if !l.loud {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(&teller{of: l})
}

type teller struct {
	slog.Handler
	of *link
}

func (t *teller) Enabled(_ context.Context, level slog.Level) bool {
	ended := t.of.gone() || t.of.killed != nil && t.of.killed()
	return !ended && (level >= slog.LevelInfo || *tellsCalls)
}
func (t *teller) WithAttrs([]slog.Attr) slog.Handler { return t }
func (t *teller) Handle(_ context.Context, r slog.Record) error {
	line := r.Message
	r.Attrs(func(a slog.Attr) bool { line += " " + a.String(); return true })
	t.of.mu.Lock()
	defer t.of.mu.Unlock()
	t.of.logged = append(t.of.logged, t.of.who+": "+line)
	return nil
}

func TestCrashedProgramLogsNothing(t *testing.T) {
	m := &machine{world: &world{loud: true}}
	daemon := &link{machine: m, who: "m1"}
	ofAgent, ofEngine := daemon.log(), (&link{machine: m, who: "m1's engine", of: daemon}).log()
	ofAgent.Warn("before")
	daemon.crashed.Store(true)
	ofAgent.Warn("after")
	ofEngine.Warn("after")
	if want := []string{"m1: before"}; !slices.Equal(m.logged, want) {
		t.Errorf("logged %q, want %q", m.logged, want)
	}
}
