package host

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"

	"github.com/clusterd/clusterd/agent/runtime/store"
)

// Host is one boot of a machine.
type Host struct {
	Storage
	Peers Peers

	Store      *store.Dir
	Containers func() ([]*store.Container, error)
	BootID     string
	// Random takes the name of a dataset, so that a simulation gives each its own sequence.
	Random func(dataset string) uint64
	// Yield is called by a worker whenever it wakes, without a lock. A simulation makes workers that
	// wake at one moment take turns, by their names.
	Yield func(worker string)
}

// System returns this machine. Keepers listen at port; an empty address means all.
func System(dir *store.Dir, address string, port int) (*Host, error) {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return nil, fmt.Errorf("read the ID of this boot: %w", err)
	}
	return &Host{
		Storage: Btrfs{}, Peers: tlsPeers{address, port}, Store: dir, Containers: dir.List,
		BootID: strings.TrimSpace(string(boot)), Random: func(string) uint64 { return rand.Uint64() }, Yield: func(string) {},
	}, nil
}
