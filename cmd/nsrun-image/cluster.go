package main

import (
	"context"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/cmd/nsrun-image/daemonverbs"
)

func (t *tool) forDaemon(ctx context.Context, args []string) (err error) {
	v := daemonverbs.Verbs{Stdin: t.stdin, Stdout: t.stdout}
	v.Admit = func(ctx context.Context, img *image.Image) error { return t.requireSignatures(ctx, img.Ref, img) }
	if v.Store, err = t.store(); err != nil {
		return err
	}
	if v.Policy, err = image.LoadPolicy(t.policyFile); err != nil {
		return err
	}
	return v.Run(ctx, args)
}
