package volumes

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

func TestOneOffsAreForgottenFirst(t *testing.T) {
	for pattern, stays := range map[string]bool{"shop-web-run-j6ivi7x%c.service": true, "shop-run-%c.service": false} {
		v := withUser(nil, "blog-db.service", time.UnixMilli(1))
		for i := range 2 * registry.VolumeUsersMax {
			name := fmt.Sprintf(pattern, 'a'+i)
			if v = withUser(v, unit.Name(name), time.UnixMilli(int64(2+i))); v.Units[0] != name {
				t.Fatalf("the latest user %s is not the first of %v", name, v.Units)
			}
		}
		if slices.Contains(v.Units, "blog-db.service") != stays || len(v.Units) != registry.VolumeUsersMax {
			t.Errorf("users are %v; blog-db should be among them: %v", v.Units, stays)
		}
		if v = withUser(v, "loaded.service", time.Time{}); slices.Contains(v.Units, "loaded.service") != stays {
			t.Errorf("users are %v; loaded should be among them: %v", v.Units, stays)
		}
	}
}
