package server

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

func TestSubmitListDestroy(t *testing.T) {
	r := newRig(t)
	var names []unit.Name
	for i := 9; i >= 1; i-- {
		names = append(names, unit.Name(fmt.Sprintf("web@%d.service", i)))
	}
	for round := range 2 {
		r.mustSubmit(web, "", names...)
		var want strings.Builder
		for i := 1; i <= 9; i++ {
			fmt.Fprintf(&want, "web@%d.service inactive\n", i)
		}
		if got := r.list(); got != want.String() {
			t.Fatalf("round %d lists\n%swant\n%s", round, got, want.String())
		}
		if got := r.list("web@[12].service"); got != "web@1.service inactive\nweb@2.service inactive\n" {
			t.Fatalf("glob lists\n%s", got)
		}
		var gone api.Apply
		for _, name := range names {
			gone.Changes = append(gone.Changes, api.Change{Name: name, Target: api.TargetGone})
		}
		if _, err := r.client.Apply(r.ctx, gone); err != nil {
			t.Fatal(err)
		}
		// What the engine's leader does once nothing is left anywhere.
		r.write(registry.Op{Delete: registry.Prefix(registry.UnitsPrefix)}, registry.Op{Delete: registry.Prefix(registry.FilesPrefix)})
		if got := r.list(); got != "" {
			t.Fatalf("round %d: after destroy\n%s", round, got)
		}
	}
}

func TestDestroyWhatIsUnclaimed(t *testing.T) {
	r := newRig(t)
	r.observe(machineA, "stray.service", "active", "running")
	r.put(registry.ObservedKey(machineA, "past.service"), &registry.Observed{Incarnation: "before", Active: "active", Unclaimed: true})
	destroy := func(name unit.Name) error {
		_, err := r.client.Apply(r.ctx, api.Apply{Changes: []api.Change{{Name: name, Target: api.TargetGone}}})
		return err
	}
	must(t, destroy("stray.service"))
	if u, err := r.client.Unit(r.ctx, "stray.service"); err != nil || !u.Known || u.Target != api.TargetGone || u.Hash != "" {
		t.Errorf("it is %+v, %v", u, err)
	}
	if err := destroy("past.service"); api.ExitCode(err) != api.ExitUnknown {
		t.Errorf("one that no machine has any more: %v", err)
	}
}

func TestFileComesBackByteForByte(t *testing.T) {
	r := newRig(t)
	for name, src := range map[unit.Name]string{
		"plain.service":   web,
		"crlf.service":    "# héllo\r\n\r\n[Service]\r\nExecStart=/bin/a \\\r\n  b\r\n",
		"long.service":    "[Service]\nEnvironment=X=" + strings.Repeat("x", 200_000) + "\nExecStart=/bin/a",
		"largest.service": web + "#" + strings.Repeat("y", unit.FileMax-len(web)-1),
	} {
		applied := r.mustSubmit(src, "", name)
		got, err := r.client.File(r.ctx, applied.Units[0].Hash)
		if err != nil || !bytes.Equal(got, []byte(src)) {
			t.Errorf("%s: %d bytes come back of %d: %v", name, len(got), len(src), err)
		}
	}
	src := "[Service]\n#" + strings.Repeat("y", unit.FileMax)
	if _, err := r.submit(src, "", "toolarge.service"); api.ExitCode(err) != api.ExitUsage {
		t.Errorf("a file that is too large: %v", err)
	}
	if got := r.list("toolarge*"); got != "" {
		t.Errorf("it was kept: %s", got)
	}
}

func TestApplyChanges(t *testing.T) {
	r := newRig(t)
	other := strings.Replace(web, "Web", "Other", 1)
	r.mustSubmit(web, "", "web.service", "tmpl@.service")
	r.mustSubmit(other, "", "other.service")
	h, o := unit.HashOf([]byte(web)), unit.HashOf([]byte(other))
	at := func(name string, hash unit.Hash) string { return name + "@" + hash.Short() }
	var u *registry.Unit
	var restarts []uint64
	for _, step := range []struct {
		name   string
		change api.Change
		want   string
	}{
		{"submitting the same again changes nothing", api.Change{Name: "web.service", File: h}, at("web.service", h) + " inactive generation 1"},
		{"starting", api.Change{Name: "web.service", Target: api.TargetLaunched}, at("web.service", h) + " launched generation 2"},
		{"starting once more counts", api.Change{Name: "web.service", Target: api.TargetLaunched}, at("web.service", h) + " launched generation 3"},
		{"another file without leave", api.Change{Name: "web.service", File: o}, "exit 1: pin:cluster-has-it-with-another web.service"},
		{"another file with leave", api.Change{Name: "web.service", File: o, Replace: true}, at("web.service", o) + " launched generation 4"},
		{"restart", api.Change{Name: "web.service", Restart: true}, at("web.service", o) + " launched generation 5"},
		{"stop", api.Change{Name: "web.service", Target: api.TargetLoaded}, at("web.service", o) + " loaded generation 6"},
		{"restart of what is not to run", api.Change{Name: "web.service", Restart: true}, "exit 1: pin:not-to-run web.service"},
		{"unload", api.Change{Name: "web.service", Target: api.TargetInactive}, at("web.service", o) + " inactive generation 7"},
		{"unload once more changes nothing", api.Change{Name: "web.service", Target: api.TargetInactive}, at("web.service", o) + " inactive generation 7"},
		{"destroy", api.Change{Name: "web.service", Target: api.TargetGone}, at("web.service", o) + " gone generation 8"},
		{"destroy once more changes nothing", api.Change{Name: "web.service", Target: api.TargetGone}, at("web.service", o) + " gone generation 8"},
		{"starting what is being destroyed", api.Change{Name: "web.service", Target: api.TargetLaunched}, "exit 4: pin:not-in-registry web.service"},
		{"submitting it again revives it", api.Change{Name: "web.service", File: h, Target: api.TargetLaunched}, at("web.service", h) + " launched generation 9"},
		{"an instance takes its template's file", api.Change{Name: "tmpl@1.service", Target: api.TargetLaunched}, at("tmpl@1.service", h) + " launched generation 1"},
		{"but not when it has to exist", api.Change{Name: "tmpl@2.service", Target: api.TargetLoaded, Existing: true}, "exit 4: pin:not-in-registry-2 tmpl@2.service"},
		{"nor to be restarted", api.Change{Name: "tmpl@2.service", Restart: true}, "exit 4: pin:not-in-registry-3 tmpl@2.service"},
		{"nor to be destroyed", api.Change{Name: "tmpl@2.service", Target: api.TargetGone}, "exit 4: pin:not-in-registry-4 tmpl@2.service"},
		{"a template doesn't run", api.Change{Name: "tmpl@.service", Target: api.TargetLaunched}, "exit 2: pin:template-cant-run tmpl@.service tmpl@1.service"},
		{"an unknown unit", api.Change{Name: "nobody.service", Target: api.TargetLaunched}, "exit 4: pin:not-in-registry-5 nobody.service"},
		{"an unknown file", api.Change{Name: "new.service", File: unit.HashOf(nil)}, "exit 2: pin:file-is-not-in-registry new.service e3b0c44"},
		{"a path for a name", api.Change{Name: "a/b.service", Target: api.TargetGone}, "exit 2: pin:it-contains a/b.service"},
		{"a short name", api.Change{Name: "web", Target: api.TargetGone}, "exit 2: pin:give-it-in-full web web.service"},
		{"no such target", api.Change{Name: "web.service", Target: "running"}, "exit 2: pin:no-target web.service"},
	} {
		t.Run(step.name, func(t *testing.T) {
			if got := r.change(step.change); !strings.HasPrefix(got, step.want) && !golden.Equal(t, got, step.want) {
				t.Fatalf("got  %s\nwant %s", got, step.want)
			}
		})
		rec, err := r.store.Range(r.ctx, registry.Single(registry.UnitKey("web.service")))
		must(t, err)
		u, err = registry.Decode[registry.Unit](rec.Records[0])
		must(t, err)
		restarts = append(restarts, u.GetRestartGeneration())
	}
	if got := slices.Compact(restarts); !slices.Equal(got, []uint64{0, 5, 9}) {
		t.Errorf("generations %v restart it; want the restart and the revival", got)
	}
	if len(u.GetHistory()) != 3 || u.GetHistory()[0].GetFile() != string(h) || u.GetWho() == "" {
		t.Errorf("record of web.service: %v", u)
	}
}

func TestApplyChecksFiles(t *testing.T) {
	r := newRig(t)
	for _, test := range []struct{ name, src, want string }{
		{"not a unit file", "ExecStart=/bin/a\n", "bad-service-1 bad.service:1"},
		{"an option that contradicts another", "[Service]\nExecStart=/bin/a\n[X-Cluster]\nGlobal=yes\nMachineID=abc\n", "contradict-each-other"},
	} {
		_, err := r.submit(test.src, "", "good.service", "bad.service")
		if test.name == "not a unit file" {
			_, err = r.submit(test.src, "", "bad.service")
		}
		if api.ExitCode(err) != api.ExitUsage || !golden.Matches(t, err, test.want) {
			t.Errorf("%s: exit %d, %v", test.name, api.ExitCode(err), err)
		}
	}
	wrong := api.Apply{Files: map[unit.Hash][]byte{unit.HashOf(nil): []byte(web)}, Changes: []api.Change{{Name: "a.service", File: unit.HashOf(nil)}}}
	if _, err := r.client.Apply(r.ctx, wrong); api.ExitCode(err) != api.ExitUsage {
		t.Errorf("a wrong hash: %v", err)
	}
	if got := r.list(); got != "" {
		t.Errorf("left behind:\n%s", got)
	}
	applied := r.mustSubmit(web+"[Install]\nWantedBy=b.service\n", "", "a.service")
	if len(applied.Notes) != 1 || !strings.Contains(applied.Notes[0], "[Install]") {
		t.Errorf("notes are %q", applied.Notes)
	}
}

// Many units need several transactions, all of which refer to one file.
func TestApplyManyUnits(t *testing.T) {
	r := newRig(t)
	r.mustSubmit(web, "", "web@.service")
	var names []unit.Name
	for i := range 1000 {
		names = append(names, unit.Name(fmt.Sprintf("web@%d.service", i)))
	}
	src := web + "# new\n"
	applied := r.mustSubmit(src, api.TargetLaunched, names...)
	if len(applied.Units) != 1000 || applied.Units[999].Name != "web@999.service" || applied.Units[999].Generation != 1 {
		t.Fatalf("%d units answered", len(applied.Units))
	}
	units, err := r.client.Units(r.ctx)
	if err != nil || len(units.Units) != 1001 {
		t.Fatalf("%d units listed, %v", len(units.Units), err)
	}
	var a api.Apply
	for _, name := range names {
		a.Changes = append(a.Changes, api.Change{Name: name, Restart: true})
	}
	if _, err := r.client.Apply(r.ctx, a); err != nil {
		t.Fatal(err)
	}
}

// meddled is a registry in which somebody else does something after the first change.
type meddled struct {
	registry.Store
	meddle func()
	once   sync.Once
}

func (m *meddled) Commit(
	ctx context.Context, preconditions []registry.Precondition, ops []registry.Op,
) (registry.Revision, error) {
	at, err := m.Store.Commit(ctx, preconditions, ops)
	m.once.Do(m.meddle)
	return at, err
}

// A call that stops half way says how far it got.
func TestApplyManyUnits_OneIsChangedMeanwhile(t *testing.T) {
	r := newRig(t)
	var names []unit.Name
	for i := range 200 {
		names = append(names, unit.Name(fmt.Sprintf("web%03d.service", i)))
	}
	other := registry.Encode(&registry.Unit{File: string(unit.HashOf([]byte("other"))), Target: registry.Target_INACTIVE, Generation: 1})
	r.control.Store = &meddled{Store: r.store, meddle: func() {
		if _, err := r.store.Commit(r.ctx, nil, []registry.Op{{Key: registry.UnitKey(names[199]), Value: other}}); err != nil {
			t.Error(err)
		}
	}}
	_, err := r.submit(web, "", names...)
	if api.ExitCode(err) != api.ExitFailed || !strings.Contains(fmt.Sprint(err), "with another file") || !strings.Contains(fmt.Sprint(err), " of 200 units were changed before that") {
		t.Errorf("got %v", err)
	}
}

// Large files don't fit into one transaction together.
func TestApplyLargeFiles(t *testing.T) {
	r := newRig(t)
	a := api.Apply{Files: map[unit.Hash][]byte{}}
	for i := range 4 {
		src := []byte(fmt.Sprintf("[Service]\nExecStart=/bin/a\n# %d\n#%s\n", i, strings.Repeat("z", 700_000)))
		a.Files[unit.HashOf(src)] = src
		a.Changes = append(a.Changes, api.Change{Name: unit.Name(fmt.Sprintf("u%d.service", i)), File: unit.HashOf(src)})
	}
	before, err := r.control.Fresh(r.ctx)
	must(t, err)
	applied, err := r.client.Apply(r.ctx, a)
	must(t, err)
	if n := applied.Revision - before.View.Revision(); n != 4 {
		t.Errorf("%d transactions, want one for each file", n)
	}
}

// Files that one transaction writes count as conditions of the next.
func TestApplyManyFilesTwice(t *testing.T) {
	r := newRig(t)
	a := api.Apply{Files: map[unit.Hash][]byte{}}
	for _, name := range []string{"a", "b"} {
		for i := range registry.OpsMin {
			src := []byte(fmt.Sprintf("[Service]\nExecStart=/bin/true %d\n", i))
			a.Files[unit.HashOf(src)] = src
			a.Changes = append(a.Changes, api.Change{Name: unit.Name(fmt.Sprintf("%s%d.service", name, i)), File: unit.HashOf(src)})
		}
	}
	if _, err := r.client.Apply(r.ctx, a); err != nil {
		t.Fatal(err)
	}
}

// Two clients that change the same units at once both succeed, one after the other.
func TestApplyAtOnce(t *testing.T) {
	r := newRig(t)
	r.mustSubmit(web, "", "web.service")
	done := make(chan string)
	for range 4 {
		go func() { done <- r.change(api.Change{Name: "web.service", Target: api.TargetLaunched}) }()
	}
	for range 4 {
		if got := <-done; !strings.Contains(got, "launched") {
			t.Errorf("got %s", got)
		}
	}
	if got := r.change(api.Change{Name: "web.service", Target: api.TargetLaunched}); !strings.HasSuffix(got, "generation 6") {
		t.Errorf("at last %s", got)
	}
}

func TestApply_ManyChangeOneUnitAtOnce(t *testing.T) {
	r := newRig(t)
	const callers = 20
	var all sync.WaitGroup
	for range callers {
		all.Go(func() {
			if _, err := r.submit(web, api.TargetLaunched, "web.service"); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	u, err := r.client.Unit(r.ctx, "web.service")
	if err != nil || u.Generation != callers {
		t.Errorf("generation %d (%v), want %d: each change counts once", u.Generation, err, callers)
	}
}

func TestSubmitAgainKeepsWhatRuns(t *testing.T) {
	r := newRig(t)
	r.machine(machineB, "beta", "127.0.0.1:1") // not alive
	r.write(registry.Op{Key: registry.UnitKey("garbage.service"), Value: []byte("\xff\xff")})
	for _, name := range []unit.Name{"lost.service", "garbage.service"} {
		r.put(registry.AssignmentKey(machineA, name), &registry.Assignment{Target: registry.Target_LAUNCHED, Generation: 7})
	}
	observe := func(m registry.MachineID, name unit.Name, o *registry.Observed) {
		o.Incarnation, o.Unclaimed, o.Load = "boot-"+string(m), true, "loaded"
		r.put(registry.ObservedKey(m, name), o)
	}
	observe(machineA, "unclaimed.service", &registry.Observed{Active: "active", Generation: 9})
	observe(machineA, "stopped.service", &registry.Observed{Active: "inactive", Generation: 2})
	observe(machineA, "gone.service", &registry.Observed{Gone: true, Generation: 5})
	observe(machineB, "hearsay.service", &registry.Observed{Active: "active", Generation: 5})
	want := map[unit.Name]string{
		"lost.service": "launched 8", "unclaimed.service": "launched 10", "stopped.service": "loaded 3",
		"gone.service": "inactive 1", "hearsay.service": "inactive 1", "new.service": "inactive 1",
	}
	for name, want := range want {
		u := r.mustSubmit(web, "", name).Units[0]
		if got := fmt.Sprint(u.Target, " ", u.Generation); got != want {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
	if u := r.mustSubmit(web, "", "garbage.service").Units[0]; u.Target != api.TargetLaunched || u.Generation <= 7 {
		t.Errorf("the unreadable one is %s, generation %d", u.Target, u.Generation)
	}
	// Many units at once are looked up in another way; an explicit target takes precedence.
	var many []unit.Name
	for i := range 20 {
		name := unit.Name(fmt.Sprintf("many%d.service", i))
		observe(machineA, name, &registry.Observed{Active: "active", Generation: 4})
		many = append(many, name)
	}
	for _, u := range r.mustSubmit(web, api.TargetLoaded, many[0]).Units {
		if u.Target != api.TargetLoaded || u.Generation != 5 {
			t.Errorf("asked for: %s, generation %d", u.Target, u.Generation)
		}
	}
	for _, u := range r.mustSubmit(web, "", many[1:]...).Units {
		if u.Target != api.TargetLaunched || u.Generation != 5 {
			t.Errorf("%s is %s, generation %d", u.Name, u.Target, u.Generation)
		}
	}
}

// TestSet: a unit remembers the set it came with. Joining a set does not change the unit,
// which keeps running; a new unit of the same name has no set.
func TestSet(t *testing.T) {
	r := newRig(t)
	src := []byte("[Service]\nExecStart=/bin/true\n")
	hash := unit.HashOf(src)
	files := map[unit.Hash][]byte{hash: src}
	change := func(c api.Change) api.Unit {
		t.Helper()
		c.Name = "a.service"
		applied, err := r.client.Apply(r.ctx, api.Apply{Files: files, Changes: []api.Change{c}})
		must(t, err)
		return applied.Units[0]
	}
	before := change(api.Change{File: hash})
	after := change(api.Change{Set: "shop"})
	if after.Set != "shop" || after.Generation != before.Generation {
		t.Errorf("taken in: set %q, generation %d, which was %d", after.Set, after.Generation, before.Generation)
	}
	list, err := r.client.UnitsOfSet(r.ctx, "shop")
	if err != nil || len(list.Units) != 1 || list.Units[0].Name != "a.service" {
		t.Errorf("the set has %v: %v", list.Units, err)
	}
	if u := change(api.Change{Target: api.TargetLoaded}); u.Set != "shop" {
		t.Errorf("loaded, it belongs to %q", u.Set)
	}
	change(api.Change{Target: api.TargetGone})
	if u := change(api.Change{File: hash}); u.Set != "" {
		t.Errorf("submitted once more after it was destroyed, it belongs to %q", u.Set)
	}
}
