package imagehosts

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/unit"
)

func TestAMarkStaysWhileARollbackCanReachIt(t *testing.T) {
	text := []byte("[Container]\nImage=app:1@" + digest + "\n")
	web := []registry.Op{
		{Key: registry.FileKey(unit.HashOf(text)), Value: text},
		{Key: registry.UnitKey("web.service"), Value: registry.Encode(&registry.Unit{File: string(unit.HashOf(text))})},
	}
	mark := registry.Op{Key: registry.GivenUpImagesPrefix + images.ID(pushed()), Value: registry.Encode(pushed())}
	other := pushed()
	other.Name = "docker.io/library/other:1"
	for _, row := range []struct {
		name    string
		record  *registry.Image
		units   []registry.Op
		changes int
	}{
		{"a version names it", other, web, 0},
		{"none does", other, nil, 1},
		{"it was pushed again", pushed(), web, 1},
	} {
		if got := PlanGivenUp(cluster(t, row.record, "", append(row.units, mark)...)); len(got) != row.changes {
			t.Errorf("%s: got %v", row.name, got)
		}
	}
}
