package machinecmd

import (
	"context"

	"github.com/clusterd/clusterd/agent/doctor"
)

func checkHere(ctx context.Context, reach []string) (doctor.Seen, error) {
	return doctor.Look(ctx, reach), nil
}
