package etcd_test

import (
	"testing"

	"github.com/clusterd/clusterd/registry/store/etcd"
)

// If this fails, restore the constant: released programs depend on its words.
func TestRefusalsThatReleasesParseAreUnchanged(t *testing.T) {
	const removed = "refused: the machine was removed from the cluster; join it anew: clusterd join TOKEN"
	if etcd.RefusedMark != "gate refuses " || etcd.RemovedMark != removed {
		t.Errorf("got %q and %q", etcd.RefusedMark, etcd.RemovedMark)
	}
}
