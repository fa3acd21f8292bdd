package deploy

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// texts are the unit files of the tables, by a short name.
func texts() map[string]string {
	const service = "[Service]\nExecStart=/bin/app\n"
	return map[string]string{
		"v1":       service,
		"v2":       "[Service]\nExecStart=/bin/app 2\n",
		"v1-ssd":   service + "[X-Cluster]\nMachineMetadata=disk=ssd\n",
		"always":   service + "Restart=always\n",
		"bound":    service + "[Unit]\nBindsTo=b.service\n",
		"twice":    service + "[X-Cluster]\nInstances=2\n",
		"needs-db": "[Unit]\nRequires=db.service\n" + service,
		"needs-a":  "[Unit]\nRequires=a.service\n" + service,
		"timer":    "[Timer]\nOnCalendar=daily\n",
	}
}

// setOf reads files written as "a.service=v1 b.service=v2".
func setOf(t *testing.T, name, files string) Set {
	t.Helper()
	set := Set{Name: name}
	for word := range strings.FieldsSeq(files) {
		name, text, _ := strings.Cut(word, "=")
		set.Files = append(set.Files, NewFile(unit.Name(name), name, []byte(texts()[text])))
	}
	var err error
	if set.Files, err = WithInstances(set.Files); err != nil {
		t.Fatal(err)
	}
	return set
}

// clusterOf reads units written as "a.service=v1,active,m2,set:blog". By default a unit is
// of the set shop, and on m1.
func clusterOf(set Set, units string) Cluster {
	c := Cluster{Units: map[unit.Name]api.Unit{}, Texts: map[unit.Hash][]byte{}}
	all := map[unit.Hash][]byte{}
	for word := range strings.FieldsSeq(units) {
		name, rest, _ := strings.Cut(word, "=")
		words := strings.Split(rest, ",")
		text := []byte(texts()[words[0]])
		u := api.Unit{Name: unit.Name(name), Known: true, Hash: unit.HashOf(text), Set: "shop", Generation: 1, Target: api.TargetInactive}
		for _, w := range words[1:] {
			switch set, isSet := strings.CutPrefix(w, "set:"); {
			case isSet:
				u.Set = set
			case w == "m2":
				u.States[0].Machine = registry.MachineID(w)
			default:
				u.Target = api.TargetLaunched
				u.States = []api.UnitState{{Machine: "m1", Assigned: api.TargetLaunched, Reported: true, Generation: 1, Done: 1, Active: w}}
			}
		}
		all[u.Hash] = text
		if namesOf(set.Files)[u.Name] {
			c.Units[u.Name] = u
		}
		if _, instance := u.Name.Template(); instance {
			c.Instances = append(c.Instances, u)
		}
		if u.Set == set.Name && set.Name != "" {
			c.Members = append(c.Members, u)
		}
	}
	for _, hash := range c.Replaced(set.Files) {
		c.Texts[hash] = all[hash]
	}
	return c
}

func (p Plan) String() string {
	var steps []string
	for _, s := range p {
		if s.Action != Keep || s.Effect != NoEffect {
			steps = append(steps, strings.Join(strings.Fields(fmt.Sprint(s.Action, " ", s.Name, " ", s.Change.Target, " ", s.Explanation())), " "))
		}
	}
	return strings.Join(steps, "; ")
}

func TestPlan(t *testing.T) {
	for _, row := range []struct {
		name, files, units, want string
		loose                    bool // the files belong to no set
		refused                  api.ID
	}{
		{name: "a new unit starts", files: "a.service=v1", want: "new a.service launched"},
		{name: "an equal unit is left alone", files: "a.service=v1", units: "a.service=v1,active"},
		{name: "a new text restarts", files: "a.service=v2", units: "a.service=v1,active", want: "changed a.service restarts"},
		{name: "a placement rule restarts nothing", files: "a.service=v1-ssd", units: "a.service=v1,active", want: "changed a.service not restarted"},
		{name: "a stopped unit starts", files: "a.service=v1", units: "a.service=v1", want: "started a.service launched"},
		{name: "a failed unit starts again", files: "a.service=v1", units: "a.service=v1,failed", want: "started a.service launched"},
		{name: "a unit that has done its work stays down", files: "a.service=v1", units: "a.service=v1,inactive"},
		{name: "a sidekick starts again", files: "a.service=bound", units: "a.service=bound,inactive",
			want: "started a.service launched"},
		{name: "a unit that never exits starts again", files: "a.service=always", units: "a.service=always,inactive", want: "started a.service launched"},
		{name: "a timer's service is left to it", files: "a.service=v1 a.timer=timer", want: "new a.service; new a.timer launched"},
		{name: "a unit without a file is removed", files: "a.service=v1", units: "a.service=v1,active b.service=v1,active", want: "removed b.service gone"},
		{name: "single files remove nothing", loose: true, files: "a.service=v1", units: "a.service=v1,active b.service=v1,active"},
		{name: "a unit of no set joins", files: "a.service=v1", units: "a.service=v1,active,set:", want: "taken in a.service"},
		{name: "a template brings its instances", files: "w@.service=twice", want: "new w@.service; new w@1.service launched; new w@2.service launched"},
		{name: "fewer instances remove the rest", files: "w@.service=twice", units: "w@.service=twice w@1.service=twice,active w@2.service=twice,active w@3.service=twice,active", want: "removed w@3.service gone"},
		{name: "an instance follows its template", files: "w@.service=v2", units: "w@.service=v1 w@7.service=v1,active,set:", want: "changed w@.service; changed w@7.service restarts"},
		{name: "an instance of another set does not", files: "w@.service=v2", units: "w@.service=v1 w@7.service=v1,active,set:blog", want: "changed w@.service"},
		{name: "an instance with its own text does not", files: "w@.service=v2", units: "w@.service=v1 w@7.service=always,active,set:", want: "changed w@.service"},
		{
			name: "dependents restart, too", files: "b.service=needs-a a.service=needs-db db.service=v2", units: "b.service=needs-a,active a.service=needs-db,active db.service=v1,active",
			want: "b.service with a.service; a.service with db.service; changed db.service restarts",
		},
		{name: "but not on another machine", files: "a.service=needs-db db.service=v2", units: "a.service=needs-db,active,m2 db.service=v1,active", want: "changed db.service restarts"},
		{name: "a required unit is not removed", files: "a.service=needs-db", units: "a.service=needs-db,active db.service=v1,active", refused: "bad-input"},
		{name: "another set's unit is refused", files: "a.service=v1", units: "a.service=v1,active,set:blog", refused: "failed"},
		{name: "a directory of the same name replaces no set", files: "x.service=v1", units: "a.service=v1,active", refused: "refused"},
	} {
		t.Run(row.name, func(t *testing.T) {
			set := setOf(t, "shop", row.files)
			if row.loose {
				set.Name = ""
			}
			plan, err := NewPlan(set, clusterOf(set, row.units))
			if err != nil || row.refused != "" {
				if err == nil || api.IDOf(err) != row.refused {
					t.Fatalf("got the error %v, want one of the kind %q", err, row.refused)
				}
			} else if got := plan.String(); got != row.want {
				t.Errorf("got  %s\nwant %s", got, row.want)
			}
		})
	}
}

func TestPlanLearnsFromASimulation(t *testing.T) {
	for _, row := range []struct {
		name     string
		prospect *api.Prospect
		want     []Effect
	}{
		{"nothing moves", &api.Prospect{}, []Effect{KeepsRunning, Restarts}},
		{"both move", &api.Prospect{Moves: []api.Move{{Unit: "a.service"}, {Unit: "b.service"}}}, []Effect{Moves, Restarts}},
		{"one fits nowhere", &api.Prospect{Pending: []api.WouldDefer{{Unit: "a.service", Before: true}, {Unit: "b.service"}}}, []Effect{KeepsRunning, Unplaceable}},
		{"no answer", nil, []Effect{MayMove, Restarts}},
	} {
		set := setOf(t, "shop", "a.service=v1-ssd b.service=v2")
		plan, err := NewPlan(set, clusterOf(set, "a.service=v1,active b.service=v1,active"))
		if err != nil {
			t.Fatal(err)
		}
		plan.Foresee(row.prospect)
		if got := []Effect{plan[0].Effect, plan[1].Effect}; !slices.Equal(got, row.want) {
			t.Errorf("%s: got %v, want %v", row.name, got, row.want)
		}
	}
}

func TestPlanAwaitsWhatItStartsAndRemoves(t *testing.T) {
	set := setOf(t, "shop", "early.service=v1 job.service=v1 job.timer=timer")
	plan, err := NewPlan(set, clusterOf(set, "early.service=v1,activating old.service=v1,active"))
	if err != nil {
		t.Fatal(err)
	}
	got := map[unit.Name]string{}
	for _, g := range plan.Goals(api.Applied{Units: []api.Unit{{Generation: 1}, {Generation: 4, Target: api.TargetLaunched}, {Generation: 2}}}) {
		got[g.Name] = fmt.Sprint(g.Verb, " ", g.Generation)
	}
	if want := map[unit.Name]string{"early.service": "start 1", "job.timer": "start 4", "old.service": "destroy 2"}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
