package unitcmd

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// dryRun has the cluster make the checks that it would make of a request, and returns the
// notes and the error that the request would get.
func dryRun(ctx context.Context, p *cli.Program, client *api.Client, verb string, request api.Apply) (api.Applied, error) {
	if len(request.Changes) == 0 {
		return api.Applied{}, nil
	}
	result, err := client.DryRunApply(ctx, request)
	if err != nil && api.IDOf(err) == api.OlderClusterd {
		p.Note("clusterctl: note: the control machines have an older clusterd, which can't make all checks in a dry run")
		err = verifyFiles(ctx, p, client, request, verifyPatience)
	}
	if err != nil {
		return api.Applied{}, fmt.Errorf("%s: %w", verb, explainVersionSkew(ctx, client, err))
	}
	return api.Applied{Notes: result.Notes}, nil
}

// showDryRun is dryRun for a command that prints the notes as they are.
func showDryRun(ctx context.Context, p *cli.Program, client *api.Client, verb string, request api.Apply) error {
	result, err := dryRun(ctx, p, client, verb, request)
	noteApplied(p, result, nil)
	return err
}

// verifyPatience is how long a dry run waits for a machine's systemd.
const verifyPatience = 20 * time.Second

// verifyFiles has a machine's systemd check the unit files of a request. That is as much of
// a dry run as an older clusterd offers. Only a fault in the files is an error: the real
// command doesn't depend on that machine.
func verifyFiles(ctx context.Context, p *cli.Program, client *api.Client, request api.Apply, patience time.Duration) error {
	ask := api.VerifyRequest{AllowUnknown: request.AllowUnknown, Alone: true}
	asked := map[unit.Hash]bool{} // instances of a template have one file
	for _, change := range request.Changes {
		if text, sent := request.Files[change.File]; sent && !asked[change.File] {
			asked[change.File] = true
			ask.Files = append(ask.Files, api.VerifyFile{Name: change.Name, File: text})
		}
	}
	if len(ask.Files) == 0 {
		return nil
	}
	var said bytes.Buffer
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	exit, err := client.Verify(limited, ask, &said)
	if err == nil && exit != 0 {
		return cli.UsageError("%s", strings.TrimSpace(said.String()))
	}
	if err == nil || ctx.Err() != nil || api.ExitCode(err) == api.ExitUsage {
		return err
	}
	p.Note("clusterctl: note: no machine's systemd has checked the files: %v", err)
	return nil
}
