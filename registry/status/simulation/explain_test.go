package simulation

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

func TestExplainKnowsTheSystemdThatAFileNeeds(t *testing.T) {
	const plain = "[Service]\nExecStart=/bin/true\n"
	const modern = plain + "PrivatePIDs=yes\n"
	hash := unit.HashOf([]byte(modern))
	submitted := func(name unit.Name, needs uint32) registry.Op {
		return registry.Op{Key: registry.UnitKey(name), Value: registry.Encode(&registry.Unit{File: string(hash), Target: registry.Target_INACTIVE, NeedsSystemd: needs})}
	}
	p := snapshotOf(t, registry.Op{Key: registry.FileKey(hash), Value: []byte(modern)}, submitted("strict.service", 257), submitted("lax@.service", 0))
	for _, tt := range []struct {
		name string
		unit unit.Name
		file string
		want int
	}{
		{"a plain file runs anywhere", "new.service", plain, 0},
		{"a new setting needs its systemd", "new.service", modern, 257},
		{"an unknown setting asks for no systemd that doesn't exist", "new.service", plain + "Nonsense=1\n", 0},
		{"a submitted unit needs what was found then", "strict.service", "", 257},
		{"another file for it is judged by itself", "strict.service", plain, 0},
		{"an instance inherits --allow-unknown from its template", "lax@1.service", modern, 0},
	} {
		got := -1
		_, err := Of(p).Explain(api.ExplainRequest{Unit: tt.unit, File: []byte(tt.file)},
			func(_ []byte, systemd int) (api.Explanation, error) {
				got = systemd
				return api.Explanation{}, nil
			})
		if err != nil || got != tt.want {
			t.Errorf("%s: the engine is asked for systemd %d, %v; want %d", tt.name, got, err, tt.want)
		}
	}
}
