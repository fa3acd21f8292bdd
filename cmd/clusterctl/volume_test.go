package main

import (
	"os"
	"path/filepath"
	"strconv"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

func (c *cluster) volumes() *store.Dir {
	return store.New(filepath.Join(c.dir, "data"), filepath.Join(c.dir, "run"))
}

// makeVolume makes an empty volume, and lets the one server answer for both machines. That is
// enough for the checks before a move.
func (c *cluster) makeVolume(ts *testscript.TestScript, name string) {
	ts.Check(os.MkdirAll(c.volumes().Volumes().Dir(name), 0o755))
	for host, m := range map[string]registry.MachineID{"m1": m1, "m2": m2} {
		c.putMachine(m, &registry.Machine{Version: 1, Hostname: host, Api: c.socket})
	}
}

// holdCopy is: copy VOLUME MACHINE MS gives m1 or m2 a volume that was last used at that time.
func holdCopy(ts *testscript.TestScript, _ bool, args []string) {
	used, err := strconv.ParseInt(args[2], 10, 64)
	ts.Check(err)
	m := map[string]registry.MachineID{"m1": m1, "m2": m2}[args[1]]
	clusterOf(ts).put(registry.VolumeKey(m, args[0]), registry.Encode(&registry.Volume{Version: 1, UsedUnixMs: used}))
}

// Client implements server.Peers.
func (c *cluster) Client(_ registry.MachineID, socket string) (*api.Client, error) {
	return api.Dial("unix://"+socket, nil)
}
