package node

import (
	"context"
	"io"
	"path/filepath"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/hook/volumes/carry"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

func (d *daemon) carryHook(env hook.Env) *carry.Hook {
	return carry.New(env, carry.Config{
		NotesDir: filepath.Join(d.DataDir, "carried"), Ask: d.askCarry, Receive: d.volumes.ReceiveDirectory,
		Inspect: d.volumes.Inspect,
	})
}

// askCarry takes a control machine at random, so that one that does not answer only costs an attempt.
func (d *daemon) askCarry(ctx context.Context, in calls.CarryRequest, w io.Writer) error {
	client, err := d.certificates.DialAnyControl()
	if err != nil {
		return err
	}
	defer client.Close()
	_, err = rpc.Copy(ctx, client, calls.CarryCall, in, w)
	return err
}
