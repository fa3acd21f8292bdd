package main

import (
	"context"
	"io"
	"log/slog"
	"os"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/cmd/clusterd/node"
)

// serve is the daemon: it returns when ctx ends, with units left as they are,
// or when it can't go on.
// reload reads the configuration again.
func serve(ctx context.Context, c *sourced, reload func() (*sourced, error), stderr io.Writer) error {
	if os.Geteuid() != 0 {
		return node.ErrNotRoot
	}
	level := new(slog.LevelVar)
	level.Set(c.LogLevel)
	log := newLog(stderr, level)
	if err := image.SaveEnvironment(image.PullEnvironment, os.Environ()); err != nil {
		log.Warn("units that pull images by themselves won't know this proxy", "error", err)
	}
	id, err := node.ReadIdentity(c.DataDir)
	if err != nil {
		return err
	}
	if ignored := c.settlePrefix(id); ignored != nil {
		log.Warn("a setting is ignored", "error", ignored)
	}
	return node.RunNode(ctx, c.Config, id, log, level, func() (node.Config, error) {
		c, err := reload()
		if err != nil {
			return node.Config{}, err
		}
		return c.Config, nil
	})
}
