package engine

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// In these stories, STANDIN is the stand-in of web.service, and FIRST makes a unit start first.
var spelledOut = strings.NewReplacer("STANDIN", "cluster-standin-web.service", "FIRST", "UpdateOrder=start-first")

func handoverStory(t *testing.T, steps ...step) {
	t.Helper()
	for i, s := range steps {
		steps[i].given, steps[i].want = spelledOut.Replace(s.given), spelledOut.Replace(s.want)
	}
	story(t, nil, steps...)
}

const (
	webAlone = `machine m1 GiB:4
		unit web.service launched g1 Nice=1
		assigned m1 web.service launched g1
		observed m1 web.service active g1`
	webChanged      = `unit web.service launched g2 Nice=2 FIRST was:Nice=1`
	standInAssigned = `put a file + put assignments/m1/STANDIN launched g2`
	standInOff      = `put assignments/m1/STANDIN gone g2`
	standInGone     = `delete assignments/m1/STANDIN + delete observed/m1/STANDIN`
)

func TestStandIn(t *testing.T) {
	const s = time.Second
	begun := []step{{given: webAlone}, {given: webChanged, want: standInAssigned}, {after: s, given: `observed m1 STANDIN active g2`}}
	handedOver := append(begun[:3:3], step{after: 10 * s}, step{after: 11 * s, want: `put assignments/m1/web.service launched g2`})
	for name, c := range map[string]struct{ before, then []step }{
		"it serves while the unit restarts": {handedOver, []step{
			{after: 12 * s, given: `observed m1 web.service activating g1`},
			{after: 40 * s, given: `observed m1 web.service active g2`},
			{after: 49 * s},
			{after: 50 * s, want: "put units/web.service"},
			{after: 50 * s, want: standInOff},
			{after: 51 * s, given: `observed m1 STANDIN inactive g2 gone`, want: standInGone},
			{after: 52 * s},
		}},
		"one that fails takes the version back, and the unit is never given it": {begun, []step{
			{after: 5 * s, given: `observed m1 STANDIN active g2 restarts=1`, want: `put units/web.service g3 taken back: web.service: it exited unexpectedly`},
			{after: 5 * s, given: `observed m1 STANDIN failed g2`, want: standInOff + "\nput assignments/m1/web.service launched g3"},
		}},
		"so does one that never listens": {begun[:2], []step{
			{after: s, given: `observed m1 STANDIN active g2 deaf=`},
			{after: 91 * s, given: `observed m1 STANDIN active g2 deaf=no-port`},
			{after: 94 * s, want: `put units/web.service g3 taken back: web.service: no-port`},
		}},
		"and a unit that never listens": {handedOver, []step{
			{after: 12 * s, given: `observed m1 web.service active g2 deaf=`},
			{after: 102 * s, given: `observed m1 web.service active g2 deaf=no-port`},
			{after: 105 * s, want: `put units/web.service g3 taken back: web.service: no-port`},
		}},
		"it stays until the rollback serves": {handedOver, []step{
			{after: 12 * s, given: `observed m1 web.service failed g2 reason=exit-code`, want: `put units/web.service g3 taken back: web.service: exit-code`},
			{after: 12 * s, want: `put assignments/m1/web.service launched g3`},
			{after: 40 * s},
			{after: 41 * s, given: `observed m1 web.service active g3`},
			{after: 42 * s, want: standInOff},
		}},
		"a further version gets a stand-in of its own": {begun, []step{
			{after: 2 * s, given: `unit web.service launched g3 Nice=3 FIRST was:Nice=1`},
			{after: 11 * s, want: standInOff},
			{after: 12 * s, given: `observed m1 STANDIN inactive g2 gone`, want: standInGone},
			{after: 12 * s, want: `put a file + put assignments/m1/STANDIN launched g3`},
		}},
		"it serves until its unit, drained while it restarts, serves elsewhere": {handedOver, []step{
			{after: 12 * s, given: "observed m1 web.service activating g1\nmachine m2\ndrain m1",
				want: `put assignments/m2/web.service launched g2 + put assignments/m1/web.service launched g2 lingers`},
			{after: 13 * s, given: `observed m2 web.service activating g2`},
			{after: 14 * s, given: `observed m2 web.service active g2`, want: `put assignments/m1/web.service gone g2`},
			{after: 14 * s, want: standInOff},
		}},
		"it stops with its unit": {begun, []step{
			{after: 2 * s, given: `unit web.service loaded g3 Nice=2 FIRST`, want: standInOff + "\nput assignments/m1/web.service loaded g3"},
		}},
		"it is taken from a dead machine, and stopped when that returns": {begun, []step{
			{after: 2 * s, given: "machine m2\nmachine m3\nshutdown m1", want: `delete assignments/m1/STANDIN
				put assignments/m2/web.service launched g1 + delete assignments/m1/web.service`},
			{after: 2 * s, want: `put assignments/m2/web.service launched g2`},
			{after: 3 * s, given: `returns m1 boot1`, want: standInOff},
		}},
		"one that has outlived a restore is stopped": {begun[:1], []step{
			{given: `observed m1 STANDIN active g2 unclaimed`, want: standInOff},
		}},
		"one that is left beside the new version is stopped": {begun, []step{
			{after: 2 * s, given: "assigned m1 web.service launched g2\nobserved m1 web.service active g2",
				want: "put assignments/m1/web.service launched g2"}, // with the watch
			{after: 12 * s, want: "put units/web.service"},
			{after: 12 * s, want: standInOff},
		}},
		"its unit's Conflicts= doesn't match it": {begun[:1], []step{
			{given: webChanged + " Conflicts=*web* Conflicts=*web.service", want: standInAssigned},
			{after: s, given: `observed m1 STANDIN active g2`},
			{after: 11 * s, want: `put assignments/m1/web.service launched g2`},
		}},
		"its memory counts": {begun[:1], []step{
			{given: webChanged + " MemoryMax=2G", want: standInAssigned},
			{given: `unit db.service launched MemoryMax=1G`, want: `put pending/db.service [resources m1] no machine fits: has no memory free, and the unit needs 1 GiB (m1)`},
		}},
		"a unit that has yet to confirm a generation without a restart still serves": {begun[:1], []step{
			{given: `unit web.service launched g2 Nice=1`, want: `put assignments/m1/web.service launched g2`},
			{given: `unit web.service launched g3 Nice=2 FIRST`, want: `put a file + put assignments/m1/STANDIN launched g3`},
		}},
		"a unit that doesn't serve restarts at once": {begun[:1], []step{
			{given: "observed m1 web.service failed g1\n" + webChanged, want: `put assignments/m1/web.service launched g2`},
		}},
	} {
		t.Run(name, func(t *testing.T) { handoverStory(t, append(c.before[:len(c.before):len(c.before)], c.then...)...) })
	}
}

// webWorld has web.service running, and has decided all about it.
func webWorld(t *testing.T) (*world, *index) {
	w := newWorld(t, webAlone)
	x := w.index(nil)
	w.decideAt(x, 0, "")
	return w, x
}

// decideAt adds sentences to the world, and carries out what the engine decides then.
func (w *world) decideAt(x *index, after time.Duration, given string) []state.Change {
	w.t.Helper()
	w.say(spelledOut.Replace(given))
	w.feed(x, start.Add(after))
	changes := x.decided(start.Add(after))
	w.carryOut(changes)
	return changes
}

func TestUnitSaysWhyItStopsFirst(t *testing.T) {
	for given, want := range map[string]string{
		webChanged + " MemoryMax=3G": "it stops first: for a surge instance, m1 has 1 GiB of memory free, and the unit needs 3 GiB",
		webChanged + " Type=oneshot": "it stops first: a job must run only once",
	} {
		w, x := webWorld(t)
		if got := w.decideAt(x, 0, given); len(got) != 1 || got[0].Note != "assignment updated" || got[0].Reason != want {
			t.Errorf("%s: got %+v, want an update with the reason %q", given, got, want)
		}
	}
}

func TestWhichRoutedUnitsStartFirst(t *testing.T) {
	const image, routed = "[Container]\nImage=web\n", "[X-Cluster]\nRoute=a.example\nRoutePort=80\n"
	for _, c := range []struct {
		what, name, text, others string
		first                    bool
	}{
		{"a port that nsrun chooses", "web", image + "PublishPort=80\n", "", true},
		{"beside other services", "web", image + "PublishPort=80\n", "db mail", true},
		{"the only instance", "web@1", image + "PublishPort=80\n", "db db@1", true},
		{"one of two instances", "web@1", image + "PublishPort=80\n", "web@2", false},
		{"beside an instance that doesn't serve", "web@1", image + "PublishPort=80\n", "web@down", true},
		{"a fixed port", "web", image + "PublishPort=8080:80\n", "", false},
		{"a port in a variable", "web", image + "PublishPort=${PORT}:80\n", "", false},
		{"a writable path", "web", image + "PublishPort=80\nVolume=/srv/web:/data\n", "", false},
		{"a plain service on the machine's network", "web", "[Service]\nExecStart=/bin/serve\n", "", false},
	} {
		t.Run(c.what, func(t *testing.T) {
			w := newWorld(t, "machine m1")
			for name := range strings.FieldsSeq(c.name + " " + c.others) {
				w.say(strings.ReplaceAll("unit U launched\nassigned m1 U launched\nobserved m1 U active", "U", name+".service"))
			}
			if c.others == "web@down" {
				w.say("observed m1 web@down.service activating")
			}
			x := w.index(nil)
			w.decideAt(x, 0, "")
			file := unit.HashOf([]byte(c.text + routed))
			w.commit(registry.Op{Key: registry.FileKey(file), Value: []byte(c.text + routed)})
			got := w.decideAt(x, 0, "unit "+c.name+".service launched g2 file="+string(file))
			if len(got) != 1 || got[0].Note != map[bool]string{true: "surge instance assigned", false: "assignment updated"}[c.first] {
				t.Errorf("got %v, want a stand-in: %t", got, c.first)
			}
		})
	}
}

// The journal of the copy that has failed is shown, and that is the stand-in's.
func TestFailureNamesTheStandIn(t *testing.T) {
	w, x := webWorld(t)
	w.decideAt(x, 0, webChanged)
	w.decideAt(x, 0, `observed m1 STANDIN failed g2 reason=exit-code`)
	if f := w.lookUp("web.service").Rollout.GetFailure(); !f.GetStandIn() {
		t.Errorf("got %v, want a failure of the stand-in", f)
	}
}

func TestNextLeaderContinuesHandover(t *testing.T) {
	w, x := webWorld(t)
	w.decideAt(x, 0, webChanged)
	x = w.index(nil)
	clear(w.known)
	if got := w.decideAt(x, time.Hour, `observed m1 STANDIN active g2`); len(got) > 0 {
		t.Fatalf("before the stand-in has settled: %v", got)
	}
	if got, want := x.deadline(start.Add(time.Hour)), start.Add(time.Hour+10*time.Second); !got.Equal(want) {
		t.Errorf("it looks again at %v, want %v", got, want)
	}
	if got := w.decideAt(x, 2*time.Hour, ""); len(got) != 1 || got[0].Note != "assignment updated" {
		t.Fatalf("got %v, want only the unit's update; the stand-in's file is still in use", got)
	}
}

// A new image under the same text is rolled back by a restart, which a spared unit doesn't need.
func TestFailedImageRestartsNothing(t *testing.T) {
	w := newWorld(t, spelledOut.Replace(strings.Replace(webAlone, "Nice=1", "FIRST", 1)))
	x := w.index(nil)
	old := w.lookUp("web.service")
	next := proto.CloneOf(old)
	registry.AddVersion(next, &registry.UnitVersion{File: old.File, Images: map[string]string{"web": "sha256:2"}})
	next.Generation, next.RestartGeneration = 2, 2
	next.Rollout = &registry.Rollout{Generation: 2, Before: registry.Present(old)}
	w.put(registry.UnitKey("web.service"), next)
	w.decideAt(x, 0, "")
	w.decideAt(x, 0, `observed m1 STANDIN failed g2 reason=exit-code`)
	if back := w.lookUp("web.service"); back.Rollout.GetFailed() == "" || back.RestartGeneration != 0 {
		t.Errorf("got %v, want a rollback without a restart", back)
	}
}

func (w *world) lookUp(name string) *registry.Unit {
	u, err := registry.Decode[registry.Unit](w.records(registry.Single(registry.UnitsPrefix + name))[0])
	must(w.t, err)
	return u
}
