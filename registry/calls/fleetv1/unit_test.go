package fleetv1

import (
	"encoding/json"
	"net/url"
	"reflect"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
)

func TestCurrentState(t *testing.T) {
	on := func(assigned, active string, generation, done uint64) api.UnitState {
		return api.UnitState{Assigned: assigned, Reported: active != "", Load: "loaded", Active: active, Generation: generation, Done: done}
	}
	for _, test := range []struct {
		name, target string
		states       []api.UnitState
		want         string
	}{
		{"known only", "inactive", nil, "inactive"},
		{"on no machine yet", "launched", nil, "inactive"},
		{"its machine hasn't said anything", "launched", []api.UnitState{on("launched", "", 1, 0)}, "inactive"},
		{"started", "launched", []api.UnitState{on("launched", "active", 2, 2)}, "launched"},
		{"still starting", "launched", []api.UnitState{on("launched", "activating", 2, 1)}, "launched"},
		{"started in vain", "launched", []api.UnitState{on("launched", "failed", 2, 2)}, "launched"},
		{"loaded", "loaded", []api.UnitState{on("loaded", "inactive", 1, 1)}, "loaded"},
		{"not stopped yet", "loaded", []api.UnitState{on("loaded", "active", 3, 2)}, "launched"},
		{"stopping, to start again", "launched", []api.UnitState{on("launched", "deactivating", 4, 2)}, "loaded"},
		{"leaving its machine", "inactive", []api.UnitState{on("gone", "active", 3, 2)}, "loaded"},
		{"loaded still, as another one requires it", "inactive", []api.UnitState{on("loaded", "inactive", 3, 3)}, "inactive"},
		{"moving", "launched", []api.UnitState{on("gone", "active", 3, 2), on("launched", "active", 3, 3)}, "launched"},
		{"on two machines, started on one", "launched", []api.UnitState{on("launched", "active", 3, 3), on("launched", "inactive", 3, 2)}, "loaded"},
	} {
		if got := UnitOf(api.Unit{Known: true, Target: test.target, States: test.states}, nil).CurrentState; got != test.want {
			t.Errorf("%s: %s, want %s", test.name, got, test.want)
		}
	}
}

func TestPages(t *testing.T) {
	var all []string
	for c := range 2*PageMost + 1 {
		all = append(all, strings.Repeat("x", c+1))
	}
	var seen []string
	query := url.Values{}
	for pages := 1; ; pages++ {
		page, next, err := Page(query, all, func(s string) string { return s })
		if err != nil {
			t.Fatal(err)
		}
		seen = append(seen, page...)
		if next == "" {
			if pages != 3 {
				t.Errorf("%d pages, want 3", pages)
			}
			break
		}
		query.Set("nextPageToken", next)
		all = all[1:] // what goes meanwhile shifts nothing
	}
	if len(seen) != 2*PageMost+1 {
		t.Errorf("%d things were seen of %d", len(seen), 2*PageMost+1)
	}
	for _, tokens := range [][]string{{"a", "b"}, {"ZAABAA=="}, {"?"}, {""}} { // one is fleet's
		if _, _, err := Page(url.Values{"nextPageToken": tokens}, all, strings.Clone); api.ProblemOf(err).Status != 400 {
			t.Errorf("tokens %q: %v", tokens, err)
		}
	}
}

// TestDiscoveryAgreesWithTheTypes checks the description's schemas against what is sent.
func TestDiscoveryAgreesWithTheTypes(t *testing.T) {
	var doc struct {
		Schemas map[string]struct{ Properties map[string]any }
	}
	if err := json.Unmarshal(Discovery, &doc); err != nil {
		t.Fatal(err)
	}
	types := map[string]any{"Machine": Machine{}, "MachinePage": MachinePage{}, "UnitOption": Option{}, "Unit": Unit{}, "UnitPage": UnitPage{}, "UnitState": State{}, "UnitStatePage": StatePage{}}
	if len(types) != len(doc.Schemas) {
		t.Errorf("%d schemas for %d types", len(doc.Schemas), len(types))
	}
	for name, value := range types {
		properties := doc.Schemas[name].Properties
		fields := reflect.TypeOf(value)
		for i := range fields.NumField() {
			field, _, _ := strings.Cut(fields.Field(i).Tag.Get("json"), ",")
			if _, ok := properties[field]; !ok {
				t.Errorf("%s: its schema lacks %s", name, field)
			}
		}
		if len(properties) != fields.NumField() {
			t.Errorf("%s: its schema has %d properties, and it %d fields", name, len(properties), fields.NumField())
		}
	}
}

func TestPatches(t *testing.T) {
	changes, err := Changes([]Patch{
		{"add", "/m1/metadata/rack", "7"},
		{"replace", "/m2/metadata/zone", map[string]any{"value": "b"}},
		{"remove", "/m1/metadata/disk", nil},
		{"remove", "/m1/metadata/rack", nil},
		{"add", "/m1/metadata/disk", "ssd"},
	})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, c := range changes {
		got = append(got, string(c.Machine)+": "+c.Change.String())
	}
	if want := "m1: disk=ssd, unset rack; m2: zone=b"; strings.Join(got, "; ") != want {
		t.Errorf("got %s, want %s", strings.Join(got, "; "), want)
	}
	for _, p := range []Patch{
		{"noop", "/m1/metadata/rack", "7"}, {"add", "/m1/rack", "7"}, {"add", "/m1/metadata/a b", "7"},
		{"add", "/m1/metadata/rack", ""}, {"replace", "/m1/metadata/rack", nil}, {"add", "/m1/metadata/rack", 7.0},
	} {
		if _, err := Changes([]Patch{p}); api.ProblemOf(err).Status != 400 {
			t.Errorf("%+v: %v", p, err)
		}
	}
}

// The body of a PUT needs no name, and an error has it all the same.
func TestPutNamesTheUnit(t *testing.T) {
	for _, wanted := range []Unit{{DesiredState: "gone"}, {}} {
		if _, _, err := Put(wanted, api.Unit{Name: "web.service"}); err == nil || !strings.HasPrefix(err.Error(), "web.service: ") {
			t.Errorf("%+v: %v", wanted, err)
		}
	}
}
