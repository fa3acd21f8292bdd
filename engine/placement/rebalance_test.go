package placement

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
)

func TestRebalance(t *testing.T) {
	const machines = "machine m1 disk=hdd\nmachine m2 disk=hdd\nmachine m3 disk=ssd\nmachine m4 cordoned\n"
	for _, row := range []struct{ name, units, want string }{
		{"even already", "a on m1; b on m2; c on m3; d on m1", ""},
		{"one empty machine", "a on m1; b on m1; c on m1; d on m2; e on m2; f on m2", "d m2>m3; a m1>m3"},
		{"all on one", "a on m1; b on m1; c on m1; d on m1", "a m1>m2; b m1>m3"},
		{"a unit goes only where it fits", "a on m1 needs disk=hdd; b on m1 pinned m1; c on m1 pinned m1; d on m2; e on m2", "d m2>m3; a m1>m2"},
		{"nothing fits", "a on m1 pinned m1; b on m1 pinned m1; c on m1 pinned m1", ""},
		{"a cordoned machine gets none and gives none", "a on m4; b on m4; c on m4", ""},
		{"global units don't count", "a on m1 global; b on m1", ""},
		{"units that require each other stay", "a on m1 requires b.service; b on m1", ""},
		{"a changed unit stays", "a on m1 changed; b on m1", "b m1>m2"},
		{"so does one in a rollout", "rolling on m1; z on m1", "z m1>m2"},
		{"a handler doesn't count", "handler on m1; z on m1", ""},
		{"earlier moves count in conflicts", "web1 on m1 conflicts web*; x on m1; y on m1; web2 on m2 conflicts web*; z1 on m2; z2 on m2", "web2 m2>m3; x m1>m3"},
	} {
		text := machines
		for u := range strings.SplitSeq(row.units, "; ") {
			text += "unit " + strings.Replace(u, " ", ".service ", 1) + "\n"
		}
		var got []string
		for m := range cluster(t, text).Rebalance(func(name unit.Name) (counts, moves bool) { return name != "handler.service", name != "rolling.service" }) {
			got = append(got, fmt.Sprintf("%s %s>%s", strings.TrimSuffix(string(m.Unit), ".service"), m.From[0], m.To[0]))
		}
		if text := strings.Join(got, "; "); text != row.want {
			t.Errorf("%s: got %q, want %q", row.name, text, row.want)
		}
	}
}
