package machinecmd

import (
	"context"

	"github.com/clusterd/clusterd/agent/doctor"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
)

func checkHere(context.Context, []string) (doctor.Seen, error) {
	return doctor.Seen{}, cli.LinuxOnly("doctor --here")
}
