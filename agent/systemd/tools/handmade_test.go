package tools

import (
	"errors"
	"testing"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit"
)

// TestConfinedContainerRuns in functional/e2e/containers has the networks.
func TestWhatIsHandMade(t *testing.T) {
	dir := store.New(t.TempDir(), t.TempDir())
	_, err := dir.Volumes().Ensure("dump")
	for _, c := range []store.Record{
		{Name: "shell", Remove: true},
		{Name: "local", Remove: true, Unit: "own.service"},
		{Name: "kept", Unit: "run-u7.service"},
		{Name: "web", Remove: true, Unit: "web.service"},
	} {
		c.ID = store.NewID()
		_, _, claimErr := dir.Claim(c, false, false)
		err = errors.Join(err, claimErr)
	}
	if err != nil {
		t.Fatal(err)
	}
	r := New(Config{HasOwn: func(u unit.Name) bool { return u == "own.service" }})
	for thing, want := range map[string]bool{
		"volume/dump":          true,
		"container/shell":      true,
		"container/local":      true,
		"container/kept":       true,
		"container/web":        false,
		"container/dump":       false,
		"network/dump":         false,
		"volume/new":           false,
		"volume/":              false,
		"volume/../containers": false,
		"dump":                 false,
	} {
		if got := r.isHandMade(dir, thing); got != want {
			t.Errorf("%s: got %v, want %v", thing, got, want)
		}
	}
}
