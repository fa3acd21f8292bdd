package bridge

import (
	"slices"
	"testing"

	"github.com/clusterd/clusterd/agent/network"
)

func TestLinkThatSomebodyElseOpenedStaysOpen(t *testing.T) {
	ownNetwork(t)
	must(t, pass("default", router))
	if s, err := routed(network.State{Opened: true}); err != nil || !slices.Equal(s.Routers, []string{"default"}) {
		t.Errorf("%+v, %v; want the link that somebody else opened", s, err)
	}
	must(t, closeLinks())
	if all, err := links(); err != nil || !slices.Contains(all[router], "default") {
		t.Errorf("links are %v, %v; want that of somebody else as it was", all, err)
	}
}
