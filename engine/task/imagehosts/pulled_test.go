package imagehosts

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/unit"
)

func TestAPulledTagStaysWhileItsSetNamesIt(t *testing.T) {
	for _, row := range []struct {
		set, image string
		stays      bool
	}{{"shop", "app:1", true}, {"shop", "app:2", false}, {"blog", "app:1", false}} {
		text := []byte("[Container]\nImage=" + row.image + "\n")
		tag := pushed()
		tag.Copies, tag.Set, tag.UnusedUnixMs = 0, "shop", 1
		p := cluster(t, tag, "", registry.Op{Key: registry.FileKey(unit.HashOf(text)), Value: text},
			registry.Op{Key: registry.UnitKey("web.service"), Value: registry.Encode(&registry.Unit{File: string(unit.HashOf(text)), Set: row.set})})
		if got := describe(Plan(State{Snapshot: p, Users: images.Users(p, images.Records(p.View))})); (got != "-record") != row.stays {
			t.Errorf("%+v: got %q", row, got)
		}
	}
}
