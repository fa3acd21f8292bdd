package backup

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/snapshot"
)

func TestCertificatesAreRestoredWithoutLocksAndAreInNoSnapshot(t *testing.T) {
	var c Cluster
	c.Records = []registry.Record{{Key: "certificates/authority"}, {Key: "certificates/hosts/a/cluster"}, {Key: "certificates/locks/a"},
		{Key: registry.ClusterKey, Value: registry.Encode(&registry.Cluster{})}}
	ops, _, err := c.Restored(time.Now())
	var keys []string
	for _, op := range ops {
		keys = append(keys, op.Key)
	}
	if want := "[certificates/authority certificates/hosts/a/cluster cluster/id]"; err != nil || fmt.Sprint(keys) != want {
		t.Errorf("restored %v, %v; want %s", keys, err, want)
	}
	var file bytes.Buffer
	if err := snapshot.Write(&file, snapshot.Header{}, slices.Values(c.Records)); err != nil {
		t.Fatal(err)
	}
	if saved, err := snapshot.Read(&file); err != nil || len(saved.Records) != 1 {
		t.Errorf("the snapshot has %v, %v", saved.Records, err)
	}
}
