package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/registry/volume/verification"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

type verifyResult struct {
	cli.Facts
	Repositories []verification.Repository `json:"repositories"`
}

// verify has the repositories read now. It fails unless all that was read is sound.
func verify(ctx context.Context, p *cli.Program, client *api.Client, wait bool) error {
	if err := rpc.Send(ctx, client, verification.RequestCall, api.None{}); err != nil {
		return err
	}
	p.Report.Changed(cli.Change{Kind: "cluster", Action: "verify-backups"})
	if !wait {
		return nil
	}
	p.Note("Reading the backups; that goes on without this command")
	for backoff.Sleep(ctx, time.Second) {
		list, err := rpc.Do(ctx, client, verification.ListCall, api.None{})
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(list.Repositories, func(r verification.Repository) bool { return r.Requested > 0 }) {
			return printVerified(p, list)
		}
	}
	return ctx.Err()
}

func printVerified(p *cli.Program, list verification.List) (err error) {
	p.Report.Set(verifyResult{Repositories: list.Repositories})
	for _, r := range list.Repositories {
		fmt.Fprintf(p.Stdout, "%s: %s\n", r.Name(), r.Summary(time.Now()))
		if r.Failure != "" {
			err = errors.Join(err, fmt.Errorf("%s could not be read; correct that, and try again", r.Name()))
		} else if problem, _ := attention.OfRepository(r); r.Damage != "" {
			err = errors.Join(err, fmt.Errorf("%s %s; %s", problem.About, problem.What, problem.Next))
		}
	}
	return err
}
