package backupcmd

import (
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/calls/backupcalls"
)

// fileResult is a backup or a snapshot in a file.
type fileResult struct {
	cli.Facts
	Cluster string `json:"cluster"`
	File    string `json:"file"`
	Records int    `json:"records"`
}

type scheduleResult struct {
	cli.Facts
	Schedule backupcalls.ScheduleState `json:"schedule"`
}

type checkResult struct {
	cli.Facts
	File       string `json:"file"`
	Restorable bool   `json:"restorable"`
}
