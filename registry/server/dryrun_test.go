package server

import (
	"bytes"
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// launching is the request that starts one unit with a text.
func launching(name unit.Name, text string) api.Apply {
	hash := unit.HashOf([]byte(text))
	return api.Apply{Files: map[unit.Hash][]byte{hash: []byte(text)}, Changes: []api.Change{{Name: name, File: hash, Target: api.TargetLaunched}}}
}

func TestDryRunAnswersAsApplyAndChangesNothing(t *testing.T) {
	r := newRig(t)
	const text = "[Service]\nExecStart=/bin/true\n"
	r.mustSubmit(text, "", "old.service")
	for name, a := range map[string]api.Apply{
		"a new unit with a note": launching("new.service", text+"[Install]\nAlias=other.service\n"),
		"an unknown key":         launching("bad.service", text+"Nonsense=1\n"),
		"another text":           launching("old.service", text+"Nice=1\n"),
		"an unknown unit":        {Changes: []api.Change{{Name: "none.service", Target: api.TargetGone}}},
		"a unit that changed":    {Changes: []api.Change{{Name: "old.service", Target: api.TargetGone}}, Since: 1},
		"a version not kept":     {Changes: []api.Change{{Name: "old.service", Existing: true, Version: 7}}},
	} {
		before := r.list()
		dry, dryErr := r.as(pki.Viewer, "vera").DryRunApply(r.ctx, a)
		if after := r.list(); after != before {
			t.Errorf("%s: the dry run changed\n%s\nto\n%s", name, before, after)
		}
		applied, err := r.client.Apply(r.ctx, a)
		got, want := fmt.Sprint(dry.Notes, api.ExitCode(dryErr), dryErr), fmt.Sprint(applied.Notes, api.ExitCode(err), err)
		if got != want || err == nil && len(applied.Notes) == 0 {
			t.Errorf("%s: the dry run says %s, and apply says %s", name, got, want)
		}
	}
}

// largeApply submits units with files beside them, and is cheap to send though the client
// estimates it as too large: no part gets the file that no unit names, and the entries for
// images, which end the first part, are short and change nothing.
func largeApply(units int) api.Apply {
	a := api.Apply{Files: map[unit.Hash][]byte{"unnamed": make([]byte, api.BodyMax*3/4)}}
	padding := map[string]string{}
	for i := range 34_000 {
		padding[strconv.Itoa(i)] = ""
	}
	for u := range units {
		var files []bundle.File
		for f := range 14 {
			content := bytes.Repeat([]byte{byte(u), byte(f)}, 100)
			a.Files[unit.HashOf(content)] = content
			files = append(files, bundle.File{Path: fmt.Sprintf("f%02d", f), Mode: 0o644, Hash: unit.HashOf(content)})
		}
		text := bundle.Append([]byte("[Service]\nExecStart=/bin/true\n"), files)
		a.Files[unit.HashOf(text)] = text
		a.Changes = append(a.Changes, api.Change{Name: unit.Name(fmt.Sprintf("u%d.service", u)), File: unit.HashOf(text)})
	}
	a.Changes[0].Images = padding
	return a
}

func TestApplyLargerThanARequest(t *testing.T) {
	r := newRig(t)
	a := largeApply(7)
	good := a.Changes[6]
	a.Changes[6].Name = "u6@.service" // in the last part
	a.Changes[6].Target = api.TargetLaunched
	if _, err := r.client.Apply(r.ctx, a); api.ExitCode(err) != api.ExitUsage || r.list() != "" {
		t.Fatalf("want all refused for one bad change, got %v and\n%s", err, r.list())
	}
	a.Changes[6] = good
	requests := 0
	r.client.Asked = func(string, time.Duration, error) { requests++ }
	applied, err := r.client.Apply(r.ctx, a)
	if err != nil || requests < 4 {
		t.Fatalf("%d requests, want a dry run and a change of several parts: %v", requests, err)
	}
	for i, change := range a.Changes {
		if u := applied.Units[i]; u.Name != change.Name || u.Hash != change.File {
			t.Errorf("unit %d is %s with %s, want %s with %s", i, u.Name, u.Hash, change.Name, change.File)
		}
	}
	delete(a.Files, "unnamed")
	for hash := range a.Files {
		if _, stored := r.cache.Get(registry.FileKey(hash)); !stored {
			t.Errorf("file %s is not stored", hash.Short())
		}
	}
}

func TestViewersSimulateFewerUnits(t *testing.T) {
	r := newRig(t)
	scenario := api.Scenario{Add: make([]api.Addition, 10_001)}
	_, err := r.as(pki.Viewer, "vera").Simulate(r.ctx, scenario)
	wantRefusal(t, err, "too-many viewer 10000")
	if _, err = r.as(pki.Operator, "otto").Simulate(r.ctx, scenario); err == nil || strings.Contains(err.Error(), "at most") {
		t.Errorf("want an operator's simulation to get as far as the engine, got %v", err)
	}
}

func TestShowOfSeveralUnitsTakesOnlyTheClusters(t *testing.T) {
	r := newRig(t)
	r.mustSubmit("[Service]\nExecStart=/bin/true\n", api.TargetLaunched, "a.service", "b.service")
	for _, name := range []unit.Name{"a.service", "b.service"} {
		r.assign(machineA, name, registry.Target_LAUNCHED)
		r.observe(machineA, name, "active", "running")
	}
	for _, row := range []struct {
		verb string
		also unit.Name
		exit int
	}{{"show", "b.service", 0}, {"show", "ssh.service", api.ExitUnknown}, {"show", "*", api.ExitUsage}, {"kill", "b.service", api.ExitUsage}} {
		_, err := r.client.Order(r.ctx, "a.service", machineA, api.Order{Verb: row.verb, Also: []unit.Name{row.also}}, io.Discard)
		if api.ExitCode(err) != row.exit {
			t.Errorf("%s with %s: got %v, want exit code %d", row.verb, row.also, err, row.exit)
		}
	}
}

func TestEachInstanceIsCheckedWhereItMatters(t *testing.T) {
	r := newRig(t)
	for line, want := range map[string]string{
		"Replaces=web@6.service": "replaces-itself web@6.service",
		"Priority=%i%i%i%i":      "bad-priority 6666",
	} {
		_, err := r.submit("[Service]\nExecStart=/bin/true\n[X-Cluster]\n"+line+"\n", "", "web@0.service", "web@6.service")
		wantRefusal(t, err, want)
	}
}
