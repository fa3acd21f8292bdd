package backup

import (
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/snapshot"
)

// The leader would count a copy that was deleted since the backup, and let the restored one go.
func TestRestoreForgetsWhoHadAPushedImage(t *testing.T) {
	const version = registry.RecordVersion
	record := func(key string, m registry.Message) registry.Record {
		return registry.Record{Key: key, Value: registry.Encode(m)}
	}
	order, report := &registry.ImageOrder{Version: version}, &registry.ImageReport{Version: version, Digest: "sha256:1"}
	records := []registry.Record{
		record(registry.ClusterKey, &registry.Cluster{Version: version}),
		record(registry.ImageOrdersOf("m1")+"ahead", order),
		record(registry.ImageOrdersOf("m1")+"pushed", order),
		record(registry.ImageReportsOf("m1")+"ahead", report),
		record(registry.ImageReportsOf("m1")+"pushed", report),
		record(registry.ImageKey("ahead"), &registry.Image{Version: version}),
		record(registry.ImageKey("pushed"), &registry.Image{Version: version, Copies: 1}),
	}
	ops, _, err := Cluster{Cluster: snapshot.Cluster{Records: records}}.Restored(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	var lost []string
	for _, rec := range records {
		if !slices.ContainsFunc(ops, func(op registry.Op) bool { return op.Key == rec.Key }) {
			lost = append(lost, rec.Key)
		}
	}
	if want := []string{registry.ImageReportsOf("m1") + "pushed"}; !slices.Equal(lost, want) {
		t.Errorf("the restore leaves out %q, want %q", lost, want)
	}
}

// Units that the backup lacks may run with the image, and are adopted only later.
func TestRestoreBeginsTheTimeOfAnUnusedImageAnew(t *testing.T) {
	now := time.UnixMilli(5000)
	for unused, want := range map[int64]int64{0: 0, 1: now.UnixMilli()} {
		records := []registry.Record{
			{Key: registry.ClusterKey, Value: registry.Encode(&registry.Cluster{Version: registry.RecordVersion})},
			{Key: registry.ImageKey("a"), Value: registry.Encode(&registry.Image{Version: registry.RecordVersion, Copies: 1, UnusedUnixMs: unused})},
		}
		ops, _, err := Cluster{Cluster: snapshot.Cluster{Records: records}}.Restored(now)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := registry.Decode[registry.Image](registry.Record{Value: ops[0].Value}); err != nil || got.UnusedUnixMs != want {
			t.Errorf("unused since %d: got %v, %v; want %d", unused, got, err, want)
		}
	}
}
