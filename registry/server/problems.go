package server

import (
	"context"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/findings"
	"github.com/clusterd/clusterd/registry/status/attention"
)

// Problems returns the report that a viewer gets, with the parts that only notifications need.
func (s *Server) Problems(ctx context.Context) (attention.Report, error) {
	c := s.control.Load()
	if c == nil {
		return attention.Report{}, registry.ErrNoAnswer
	}
	viewer := control.Caller{ID: pki.Identity{Name: "the leader", Role: pki.Viewer}, Local: true}
	unqueued := findings.Unqueued{} // alerts wait for no other caller
	return findings.Finder{Whole: c.env, Seen: c.env, Subjects: c.routes}.Find(ctx, viewer, unqueued)
}
