package node

import (
	"path/filepath"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/hook/volumes/carry"
)

func (d *daemon) carryHook(env hook.Env) *carry.Hook {
	return carry.New(env, carry.Config{
		NotesDir: filepath.Join(d.DataDir, "carried"), Ask: d.controls.askCarry, Receive: d.volumes.ReceiveDirectory,
		Inspect: d.volumes.Inspect,
	})
}
