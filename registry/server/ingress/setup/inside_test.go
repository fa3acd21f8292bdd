package setup

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
)

func TestResolveInsideOutlastsSettingsWithoutIt(t *testing.T) {
	for request, want := range map[string]string{
		`{}`:                    "old.example",
		`{"resolveInside": []}`: "",
		`{"resolveInside": ["b.example", "*", "*.a.example", "b.example"]}`: "* *.a.example b.example",
	} {
		var s ingress.Settings
		r := &registry.Ingress{ResolveInside: []string{"old.example"}}
		err := json.Unmarshal([]byte(request), &s)
		err = errors.Join(err, setResolveInside(r, s.ResolveInside))
		if got := strings.Join(r.ResolveInside, " "); got != want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", request, got, err, want)
		}
	}
}
