package remote

import (
	"context"
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// RunScript returns the output of a script that the cluster runs on a machine, as root.
func RunScript(ctx context.Context, client *api.Client, on registry.MachineID, script string) (string, error) {
	session, err := client.ExecOn(ctx, on, api.Exec{Argv: []string{"sh", "-ec", script}})
	if err != nil {
		return "", err
	}
	var out strings.Builder
	exit, said, err := Capture(ctx, session, nil, &out)
	if err == nil && exit != 0 {
		err = fmt.Errorf("exit code %d on %s: %s", exit, on.Short(), said)
	}
	return strings.TrimSpace(out.String()), err
}
