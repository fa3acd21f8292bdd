package statemount

import (
	"fmt"
	"io"
	"time"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/volume/statedir"
)

// Verb is the hidden command of clusterd that the service [statedir.Mounter] runs. nsrun can't do that
// work, because its imports would slow down the start of each container.
const Verb = "mount-state"

// holdEvery is how often the mounter looks whether a new volume is still held.
const holdEvery = 100 * time.Millisecond

// Serve carries out "attach INSTANCE" or "detach INSTANCE" for the mounter. An attachment waits while the
// volume is held, since nothing would repeat a start by a timer or a dependency after a failure.
func Serve(volumes *store.Dir, args []string, log io.Writer) error {
	if len(args) != 2 || args[0] != "attach" && args[0] != "detach" {
		return fmt.Errorf("%s: it takes attach or detach and a volume, and only %s runs it", Verb, statedir.Mounter)
	}
	m := statedir.ParseMount(args[1])
	if args[0] == "detach" {
		return statedir.System().Detach(volumes, m)
	}
	if volumes.Volumes().IsHeld(m.Volume) {
		fmt.Fprintf(log, "waiting for volume %s: it is new, and its name may have backups; see clusterctl status\n", m.Volume)
	}
	for volumes.Volumes().IsHeld(m.Volume) {
		time.Sleep(holdEvery)
	}
	kept, err := statedir.System().Attach(volumes, m)
	for _, path := range kept {
		fmt.Fprintf(log, "volume %s takes the place of earlier data, which is now in %s\n", m.Volume, path)
	}
	return err
}
