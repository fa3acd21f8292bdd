package unitcmd

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

func TestBalance(t *testing.T) {
	for _, row := range []struct{ name, units, fits, want string }{
		{"even already", "a:1 b:2 c:3 d:1", "", ""},
		{"one empty machine", "a:1 b:1 c:1 d:2 e:2 f:2", "", "d 2>3; a 1>3"},
		{"all on one", "a:1 b:1 c:1 d:1", "", "a 1>2; b 1>3"},
		{"what doesn't fit stays", "a:1 b:1 c:1", "a=1 b=1 c=1,3", "c 1>3"},
		{"nothing fits", "a:1 b:1 c:1", "a=1 b=1 c=1", ""},
		{"a closed machine gets none", "a:1 b:1 c:1 d:1 e:2 f:2 g:2 h:4", "", "a 1>3; e 2>3"},
	} {
		t.Run(row.name, func(t *testing.T) {
			var units []api.Unit
			for word := range strings.FieldsSeq(row.units) {
				name, on, _ := strings.Cut(word, ":")
				units = append(units, api.Unit{Name: unit.Name(name), States: []api.UnitState{{Machine: registry.MachineID(on), Assigned: api.TargetLaunched}}})
			}
			machines := []api.Machine{{ID: "1", State: api.StateAlive}, {ID: "2", State: api.StateAlive}, {ID: "3", State: api.StateAlive}, {ID: "4", State: api.StateAlive, Drain: true}}
			var got []string
			for _, s := range balance(units, machines, func(u unit.Name, _ []shift) []registry.MachineID {
				for word := range strings.FieldsSeq(row.fits) {
					if name, on, _ := strings.Cut(word, "="); name == string(u) {
						var ids []registry.MachineID
						for id := range strings.SplitSeq(on, ",") {
							ids = append(ids, registry.MachineID(id))
						}
						return ids
					}
				}
				return []registry.MachineID{"1", "2", "3", "4"}
			}) {
				got = append(got, fmt.Sprintf("%s %s>%s", s.unit, s.from.ID, s.to.ID))
			}
			if text := strings.Join(got, "; "); text != row.want {
				t.Errorf("got %q, want %q", text, row.want)
			}
		})
	}
}

func TestBalanceKeepsConflictingUnitsApart(t *testing.T) {
	var units []api.Unit
	for word := range strings.FieldsSeq("web1:1 a:1 b:1 web2:2 c:2 d:2") {
		name, on, _ := strings.Cut(word, ":")
		units = append(units, api.Unit{Name: unit.Name(name), States: []api.UnitState{{Machine: registry.MachineID(on), Assigned: api.TargetLaunched}}})
	}
	machines := []api.Machine{{ID: "1", State: api.StateAlive}, {ID: "2", State: api.StateAlive}, {ID: "3", State: api.StateAlive}}
	isWeb := func(u unit.Name) bool { return strings.HasPrefix(string(u), "web") }
	var got []string
	for _, s := range balance(units, machines, func(u unit.Name, after []shift) []registry.MachineID {
		if isWeb(u) && slices.ContainsFunc(after, func(s shift) bool { return isWeb(s.unit) }) {
			return nil
		}
		return []registry.MachineID{"3"}
	}) {
		got = append(got, fmt.Sprintf("%s %s>%s", s.unit, s.from.ID, s.to.ID))
	}
	if text, want := strings.Join(got, "; "), "web2 2>3; a 1>3"; text != want {
		t.Errorf("got %q, want %q", text, want)
	}
}
