package api

import (
	"encoding/json"
	"reflect"
	"testing"
)

func TestFieldsAreFilledInForOlderReleases(t *testing.T) {
	for _, tt := range []struct {
		name, answer string
		got, want    any
	}{
		{"a unit keeps its version", `{"text":"it goes on with its previous version: no"}`, &Pending{},
			&Pending{Text: "it goes on with its previous version: no", KeepsVersion: true}},
		{"a unit can't leave", `{"text":"it should leave m1, but no"}`, &Pending{}, &Pending{Text: "it should leave m1, but no", Blocker: "no"}},
		{"a unit is pinned", `{"text":"it should leave m1, but no","refusals":[{"detail":"is not MachineID=m1"}]}`, &Pending{},
			&Pending{Text: "it should leave m1, but no", Refusals: []Refusal{{Detail: "is not MachineID=m1"}}, Blocker: "it is pinned by MachineID=m1"}},
		{"a blocker that was sent stays", `{"text":"it should leave m1, but no","blocker":"b"}`, &Pending{}, &Pending{Text: "it should leave m1, but no", Blocker: "b"}},
		{"a rollout is under way", `{"generation":3}`, &Rollout{}, &Rollout{Generation: 3}},
		{"a global unit failed", `{"failed":"a.service on m1: it ended: oom"}`, &Rollout{},
			&Rollout{Failed: "a.service on m1: it ended: oom", Failure: RolloutFailure{Unit: "a.service", Hostname: "m1", Cause: "it ended: oom"}}},
		{"no machine takes a version", `{"failed":"a.service: it can't be placed: no"}`, &Rollout{},
			&Rollout{Failed: "a.service: it can't be placed: no", Failure: RolloutFailure{Unit: "a.service", Cause: "it can't be placed: no", Unplaceable: true}}},
		{"a failure that was sent stays", `{"failed":"x: y","failure":{"unit":"a.service"}}`, &Rollout{}, &Rollout{Failed: "x: y", Failure: RolloutFailure{Unit: "a.service"}}},
		{"the last instance stays", `{"text":"a@1 is the last instance of a@"}`, &WouldDefer{},
			&WouldDefer{Text: "a@1 is the last instance of a@", KeepsLast: true}},
		{"a volume can be restored", `{"next":"clusterctl restore db"}`, &CopyProblem{},
			&CopyProblem{Next: "clusterctl restore db", Restores: true}},
		{"a holder is dead", `{"what":"has no reachable copy: m1 is dead; its last backup","bad":true}`, &CopyProblem{},
			&CopyProblem{What: "has no reachable copy: m1 is dead; its last backup", Bad: true, DeadHolder: "m1"}},
		{"a move leaves nothing", `{"reason":"m1 is lost"}`, &Move{}, &Move{Reason: "m1 is lost"}},
		{"a move leaves directories", `{"reason":"x; it leaves its data behind in /a on b on m1; it leaves its data behind in /c on m2"}`, &Move{},
			&Move{Reason: "x; it leaves its data behind in /a on b on m1; it leaves its data behind in /c on m2", DataLeft: []Directory{{"/a on b", "m1"}, {"/c", "m2"}}}},
	} {
		if err := json.Unmarshal([]byte(tt.answer), tt.got); err != nil || !reflect.DeepEqual(tt.got, tt.want) {
			t.Errorf("%s: got %+v, %v; want %+v", tt.name, tt.got, err, tt.want)
		}
	}
}

// If this fails, restore the constant: released programs depend on its words.
func TestErrorsThatReleasesParseAreUnchanged(t *testing.T) {
	if NoSuchPath != ": the API has no such path" || EmptyProgram != "the program has an empty name" {
		t.Errorf("got %q and %q", NoSuchPath, EmptyProgram)
	}
}
