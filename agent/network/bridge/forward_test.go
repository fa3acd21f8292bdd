package bridge

import (
	"slices"
	"testing"

	"github.com/clusterd/clusterd/agent/network"
)

// TestRoutedAfterUpgrade: links that an earlier release opened are known from those
// that somebody else opened, and close with the last container.
func TestRoutedAfterUpgrade(t *testing.T) {
	ownNetwork(t)
	must(t, pass("default", router))
	s, err := routed(network.State{Opened: true})
	if err != nil || !s.Marked || len(s.Routers) != 0 {
		t.Errorf("%+v, %v; want all links to be marked as ours", s, err)
	}
	must(t, closeLinks())
	if all, err := links(); err != nil || !slices.Contains(all[closed], "default") {
		t.Errorf("links are %v, %v; want them closed", all, err)
	}

	must(t, pass("default", router))
	if s, err = routed(network.State{Opened: true, Routers: []string{"default"}}); err != nil || !slices.Equal(s.Routers, []string{"default"}) {
		t.Errorf("%+v, %v; want the link that somebody else opened", s, err)
	}
	must(t, closeLinks())
	if all, err := links(); err != nil || !slices.Contains(all[router], "default") {
		t.Errorf("links are %v, %v; want that of somebody else as it was", all, err)
	}
}
