package host

import (
	"math/rand/v2"

	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/volume/statedir"
)

// Host is one boot of a machine.
type Host struct {
	Storage
	Peers Peers

	Store      *store.Dir
	Containers func() ([]*store.Container, error)
	StateDirs  statedir.Dirs
	BootID     string
	// Leases returns those of the fence whose files are in a directory.
	Leases func(dir string) fence.Leases
	// Random takes the name of a dataset, so that a simulation gives each its own sequence.
	Random func(dataset string) uint64
	// Yield is called by a worker whenever it wakes, without a lock. A simulation makes workers that
	// wake at one moment take turns, by their names.
	Yield func(worker string)
}

// The workers that go on while the disk hangs, as they call themselves in [Host.Yield].
const (
	Heartbeats = "heartbeats"
	DiskWatch  = "disk watch"
)

// System returns this machine. Keepers listen at port; an empty address means all.
func System(dir *store.Dir, address string, port int) (*Host, error) {
	boot, err := machine.BootID("")
	if err != nil {
		return nil, err
	}
	dirs := statedir.System()
	return &Host{
		Storage: Btrfs{}, Peers: tlsPeers{address, port}, Store: dir, Leases: fence.LeasesIn, StateDirs: dirs,
		Containers: func() ([]*store.Container, error) { return dirs.WithContainers(dir) },
		BootID:     boot, Random: func(string) uint64 { return rand.Uint64() }, Yield: func(string) {},
	}, nil
}
