package names

import (
	"encoding/json"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// listener knows of a name only what it was sent, as a name server does.
type listener struct {
	cluster
	follower *follower
	last     api.NamedUnits
	suspect  registry.MachineID
}

func listening(t *testing.T, name string) *listener {
	l := &listener{cluster: following(t, name), follower: newFollower()}
	l.follow(l.follower, []string{name}, l.see)
	l.heard()
	return l
}

func (l *listener) see() *status.Snapshot {
	return status.New(l.cache.View(), status.NewFiles(), status.Health{
		Suspected: func(m registry.MachineID) bool { return m == l.suspect },
	}, time.Now())
}

func (l *listener) heard() api.NamedUnits {
	for _, line := range l.changedLines(l.follower, l.see) {
		l.last = api.NamedUnits{}
		if err := json.Unmarshal(line, &l.last); err != nil {
			l.Fatal(err)
		}
	}
	return l.last
}

func (l *listener) put(key string, m registry.Message) {
	l.write(registry.Op{Key: key, Value: registry.Encode(m)})
}

const ofStaging = "[X-Cluster]\nAppliedAs=s\n"

func TestAReservedNameOverTheLifeOfASet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := listening(t, "s-db")
		expect := func(when string, reserved bool, places int) {
			t.Helper()
			if got := l.heard(); got.Reserved != reserved || len(got.Places) != places {
				t.Errorf("%s: %+v", when, got)
			}
		}
		l.put(registry.SetKey("s"), &registry.Set{})
		expect("a record without names", false, 0)
		l.put(registry.SetKey("s"), &registry.Set{ShortNames: []string{"db", "web"}})
		expect("before the unit exists", true, 1)
		l.submit("s-web.service", "[Container]\nImage=web\n"+ofStaging)
		l.submit("s-pg.service", "[Container]\nImage=pg\nNetwork=s_default.network:alias=db\n"+ofStaging)
		expect("as an alias, which a place would hide", true, 0)
		l.remove(registry.UnitKey("s-pg.service"))
		expect("removed", true, 1)
		l.submit("s-other.service", "[Container]\nImage=other\n")
		l.remove(registry.SetKey("s"))
		expect("while the destroyed set's client stops", true, 1)
		l.remove(registry.UnitKey("s-web.service"))
		expect("afterwards", false, 0)
		if r := l.reserved; len(r.of)+len(r.sets)+len(r.destroyed) > 0 {
			t.Errorf("left over: %v", r)
		}
	})
}

func TestANamesakeComesAndGoes(t *testing.T) {
	for other, more := range map[unit.Name]string{
		"db.service":        "",
		"db@2.service":      "",
		"pg.service":        "[X-Cluster]\nName=db\n",
		"my-app-db.service": "",
	} {
		synctest.Test(t, func(t *testing.T) {
			l := listening(t, "s-db")
			expect := func(when string, want unit.Name) {
				t.Helper()
				if got := l.heard().Places; len(got) != 1 || got[0].Namesake != want {
					t.Errorf("%s %s: %+v", other, when, got)
				}
			}
			l.put(registry.SetKey("my-app"), &registry.Set{})
			l.put(registry.SetKey("s"), &registry.Set{ShortNames: []string{"db"}})
			l.submit("s-db.service", "[Container]\nImage=pg\nPublishPort=5433:5432\n"+ofStaging)
			l.run("a", "s-db.service")
			l.submit(other, "[Container]\nImage=pg\nPublishPort=5432:5432\n"+more)
			l.put(registry.AssignmentKey("b", other), &registry.Assignment{Generation: 1})
			expect("on another machine", "")
			l.put(registry.AssignmentKey("a", other), &registry.Assignment{Generation: 1})
			expect("about to start beside it", other)
			l.remove(registry.AssignmentKey("a", other))
			expect("has left", "")
		})
	}
}

// release stores containers of one image as a set's next release.
func (l *listener) release(set, more string, short []string, names ...unit.Name) {
	text := []byte("[Container]\nImage=shop\n" + more)
	l.write(registry.Op{Key: registry.FileKey(unit.HashOf(text)), Value: text})
	for _, name := range names {
		l.put(registry.UnitKey(name), &registry.Unit{File: string(unit.HashOf(text)), Set: set, Target: registry.Target_LAUNCHED})
	}
	record := &registry.Set{ShortNames: short, Releases: []*registry.Release{{Number: 1}}}
	if before := registry.Lookup[registry.Set](l.cache.View(), registry.SetKey(set)); before != nil {
		record.Releases[0].Number += before.Releases[0].Number
	}
	l.put(registry.SetKey(set), record)
}

func TestProductionGetsItsDBAfterStagingsRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := listening(t, "s-db")
		expect := func(when string, reserved bool) {
			t.Helper()
			if got := l.heard(); got.Reserved != reserved {
				t.Errorf("%s: %+v", when, got)
			}
		}
		l.release("s", ofStaging, []string{"web"}, "s-web.service")
		l.release("shop", "", nil, "web.service")
		expect("nobody has db", false)
		l.release("shop", "", nil, "web.service", "db.service")
		expect("production has it", true)
		l.release("shared", "", nil, "db.service")
		expect("it has moved to an application of its own", false)
	})
}

func TestAnUpgradeTakesNoNameFromACopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := listening(t, "set:s")
		l.release("s", ofStaging, nil, "s-web.service")
		l.release("shop", "", nil, "web.service", "db.service")
		if got := l.heard().Aliases; len(got) > 0 {
			t.Errorf("a record without names: %q", got)
		}
		l.release("s", ofStaging, []string{"web"}, "s-web.service")
		if got := l.heard().Aliases; !slices.Equal(got, []string{"db", "web"}) {
			t.Errorf("after its next release: %q", got)
		}
	})
}
