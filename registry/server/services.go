package server

import (
	"github.com/clusterd/clusterd/registry/apps/purger"
	"github.com/clusterd/clusterd/registry/apps/releaser"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/purges"
	"github.com/clusterd/clusterd/registry/server/releases"
	"github.com/clusterd/clusterd/registry/server/volumes"
)

// Services is the logic of a control machine that the leader's tasks share with the API's handlers.
type Services struct {
	Env       *control.Env
	Writer    *control.Writer
	Authority *pki.Authority // may be nil

	Releaser    releaser.Releaser
	Purger      purger.Purger
	VolumeTasks volumes.TaskExecutor
}

// Services returns the services of the Control that is set now. Without one, it returns the zero value.
func (s *Server) Services() Services {
	c := s.control.Load()
	if c == nil {
		return Services{}
	}
	remote := control.NewRemote(c.env, s.Peers)
	applier := s.applier(c.Control, c.env, c.writer, remote)
	rollbacks := releaser.Rollbacks{Releaser: releases.NewReleaser(applier)}
	return Services{
		Env:         c.env,
		Writer:      c.writer,
		Authority:   c.Authority,
		Releaser:    rollbacks.Releaser,
		Purger:      purges.NewPurger(applier, c.Authority),
		VolumeTasks: volumes.NewTaskExecutor(c.env, c.writer, remote, rollbacks, c.backups),
	}
}
