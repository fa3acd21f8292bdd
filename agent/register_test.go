package agent

import (
	"context"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/mem"
)

// unanswered is a store whose writes take effect, and whose answers to them are lost.
type unanswered struct{ registry.Store }

func (s unanswered) Commit(ctx context.Context, guards []registry.Guard, ops []registry.Op) (registry.Revision, error) {
	if _, err := s.Store.Commit(ctx, guards, ops); err != nil {
		return 0, err
	}
	return 0, context.DeadlineExceeded
}

// The leader deletes the reports of a machine that it doesn't know, as after a restore.
func TestReportsAgainAfterAnUnansweredRegistration(t *testing.T) {
	calls := 0
	p := &presence{
		Config:     &Config{Store: unanswered{mem.New(mem.Options{})}, ID: "m1", Incarnation: "boot", Machine: &registry.Machine{}},
		registered: func() { calls++ },
	}
	if err := p.register(t.Context()); err == nil || calls != 0 {
		t.Fatalf("without an answer: %d calls, %v", calls, err)
	}
	for range 2 {
		if err := p.register(t.Context()); err != nil || calls != 1 {
			t.Fatalf("once registered: want one call in all; got %d, %v", calls, err)
		}
	}
}
