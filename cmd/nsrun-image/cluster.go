package main

import (
	"context"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/linux/diskspace"
	"github.com/clusterd/clusterd/cmd/nsrun-image/daemonverbs"
)

func (t *tool) forDaemon(ctx context.Context, args []string) (err error) {
	v := daemonverbs.Verbs{Stdin: t.stdin, Stdout: t.stdout, FreeSpace: t.room("")}
	if len(args) == 2 && (args[0] == "volumes" || args[0] == "access") {
		return t.askRegistry(ctx, v, args[0], args[1])
	}
	if len(args) == 3 && args[0] == "try-login" {
		return v.TryLogin(ctx, t.registries, args[1], args[2])
	}
	v.Admit = func(ctx context.Context, img *image.Image) error { return t.requireSignatures(ctx, img.Ref, img) }
	if v.Store, err = t.store(); err != nil {
		return err
	}
	if v.Policy, err = t.policy(); err != nil {
		return err
	}
	return v.Run(ctx, args)
}

func (t *tool) askRegistry(ctx context.Context, v daemonverbs.Verbs, verb, name string) error {
	cfg, err := t.pullConfig(name, pullOptions{})
	if err != nil {
		return err
	}
	ctx, cancel := withAskLimit(ctx)
	defer cancel()
	return v.AskRegistry(ctx, cfg, verb, name)
}

// room returns whom to ask for an image's room. clusterd looks after the machine's own store only.
func (t *tool) room(name string) diskspace.Client {
	if t.root != image.Dir {
		return diskspace.Client{}
	}
	return diskspace.Client{Socket: diskspace.Socket, Image: name}
}
