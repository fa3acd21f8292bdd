package machinecmd

import (
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/network/overlay"
)

func TestWhichPathsAreAwaited(t *testing.T) {
	machines := []api.Machine{{ID: "a", State: api.StateAlive}, {ID: "d", State: api.StateDead}}
	for path, want := range map[overlay.Path]bool{
		{To: "a", RoundTrip: 1}:                       false,
		{To: "a", RoundTrip: 1, Problem: "wrong MTU"}: false,
		{To: "a", Problem: "no handshake"}:            true,
		{To: "d", Problem: "d is down"}:               false,
		{Problem: "it has not set up the network"}:    true,
	} {
		if got := isAwaited(path, machines); got != want {
			t.Errorf("%+v: got %t", path, got)
		}
	}
}
