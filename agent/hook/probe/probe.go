package probe

import (
	"bytes"
	"context"
	"iter"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
)

// checkEvery is how often the subjects of probes are looked for.
const checkEvery = 3 * time.Second

// Source passes the probes from the registry's copy to the hook. One serves all roles of a machine.
// Make it with NewSource.
type Source struct {
	cluster atomic.Pointer[registry.Cache]
	changed chan struct{}
}

// NewSource returns a source without probes.
func NewSource() *Source { return &Source{changed: make(chan struct{}, 1)} }

// Follow takes the probes from a copy that includes cluster/. Call it before the copy runs.
func (s *Source) Follow(cluster *registry.Cache) {
	read := false
	concerns := func(e registry.Event) bool {
		return e.Key == registry.ClusterKey || strings.HasPrefix(e.Key, registry.ProbesPrefix)
	}
	cluster.Subscribe(func(news registry.Changes) {
		if news.Revision > 0 && !read || read && slices.ContainsFunc(news.Events, concerns) {
			read = true
			s.cluster.Store(cluster)
			hook.Signal(s.changed)
		}
	})
}

// Hook keeps the machine's findings. Make it with New.
type Hook struct {
	hook.Nop
	env    hook.Env
	source *Source
	finder *Finder
	lost   atomic.Bool // the registry may have lost the record

	written []byte // used by Run only
	failing bool   // likewise; that was logged
}

var _ hook.Reporter = (*Hook)(nil)

// New returns the hook.
func New(env hook.Env, source *Source, finder *Finder) *Hook {
	return &Hook{env: env, source: source, finder: finder}
}

// Adopt does nothing: findings don't depend on units.
func (h *Hook) Adopt(iter.Seq[hook.Unit]) {}

// ReportFirst does nothing: the engine knows which probes a machine has yet to answer.
func (h *Hook) ReportFirst(context.Context) {}

// ReportAgain has the findings written again.
func (h *Hook) ReportAgain() {
	h.lost.Store(true)
	hook.Signal(h.source.changed)
}

// Run answers probes until ctx ends.
func (h *Hook) Run(ctx context.Context) {
	for {
		var again <-chan time.Time
		if cluster := h.source.cluster.Load(); cluster != nil && h.answer(ctx, cluster.View()) {
			again = time.After(checkEvery)
		}
		select {
		case <-ctx.Done():
			return
		case <-h.source.changed:
		case <-again:
		}
	}
}

// answer writes the findings if they have changed, and says whether there are probes.
func (h *Hook) answer(ctx context.Context, view registry.View) (asked bool) {
	var subjects []string
	findings := &registry.Findings{}
	for subject, rec := range registry.Under[string](view, registry.ProbesPrefix) {
		subjects, findings.Answered = append(subjects, subject), max(findings.Answered, int64(rec.Created))
	}
	if h.lost.Swap(false) || len(subjects) == 0 { // the leader deletes the record after the last probe
		h.written = nil
	}
	if len(subjects) == 0 || h.env.Epoch() == 0 {
		return len(subjects) > 0
	}
	for subject, finding := range h.finder.Find(subjects) {
		findings.Set(subject, finding)
	}
	value := registry.Encode(findings)
	if bytes.Equal(value, h.written) {
		return true
	}
	call, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	// After a restore, the view's revisions would mean other probes.
	preconditions := []registry.Precondition{view.Unchanged(registry.ClusterKey)}
	_, err := h.env.Store.Commit(call, preconditions,
		[]registry.Op{{Key: registry.FindingsKey(h.env.Machine), Value: value}})
	if err != nil && !h.failing && ctx.Err() == nil {
		h.env.Log.Warn("paths and devices not reported yet", "error", err)
	}
	if h.written, h.failing = value, err != nil; h.failing {
		h.written = nil
	}
	return true
}
