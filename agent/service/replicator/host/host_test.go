package host

import (
	"testing"

	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/agent/runtime/store"
)

// A machine in a container reboots under one kernel. With the kernel's ID alone, its replicator would
// confirm writes that the reboot has lost.
func TestBootIsTheMachines(t *testing.T) {
	h, err := System(store.New(t.TempDir(), t.TempDir()), "", 0)
	if err != nil {
		t.Fatal(err)
	}
	if want, err := machine.BootID(""); err != nil || h.BootID != want {
		t.Errorf("got %q, want %q: %v", h.BootID, want, err)
	}
}
