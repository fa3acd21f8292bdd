package server

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit"
)

const usesDB = "[Service]\nLoadCredential=db\nExecStart=/bin/web\n"

// setSecret returns the result in one line.
func (r *rig) setSecret(name, text string) string {
	set, err := r.client.SetSecret(r.ctx, name, api.SecretText{Text: []byte(text)})
	if err != nil {
		return fmt.Sprintf("exit %d: %v", api.ExitCode(err), err)
	}
	said := fmt.Sprintf("revision %d changed %t", set.Revision, set.Changed)
	for _, u := range set.Units {
		said += fmt.Sprintf("; %s generation %d", u.Name, u.Generation)
	}
	return said
}

func TestSecretMakesNewVersions(t *testing.T) {
	r := newRig(t)
	r.mustSubmit(usesDB, api.TargetLaunched, "early.service")
	r.mustSubmit(web, api.TargetLaunched, "other.service")
	for _, step := range []struct{ name, secret, text, want string }{
		{"the first text", "db", "one", "revision 1 changed true; early.service generation 2"},
		{"the same once more", "db", "one", "revision 1 changed false"},
		{"another text", "db", "two", "revision 2 changed true; early.service generation 3"},
		{"one that no unit names", "free", "x", "revision 1 changed true"},
		{"nothing", "db", "", "exit 2: secret db: it has 0 bytes; give 1 byte to 512 KiB"},
		{"too much", "db", strings.Repeat("x", api.SecretMax+1), "exit 2: secret db: it has 524289 bytes; give 1 byte to 512 KiB"},
		{"the largest", "large", strings.Repeat("x", api.SecretMax), "revision 1 changed true"},
		{"not a name", "a/b", "x", "exit 2: pin:bad-name a/b 200"},
	} {
		if got := r.setSecret(step.secret, step.text); !golden.Equal(t, got, step.want) {
			t.Errorf("%s: got %q, want %q", step.name, got, step.want)
		}
	}
	r.mustSubmit(usesDB+"# late\n", api.TargetLaunched, "late.service")
	for name, want := range map[unit.Name]string{"early.service": "map[db:2]", "late.service": "map[db:2]", "other.service": "map[]"} {
		if got := fmt.Sprint(r.unit(name).Secrets); got != want {
			t.Errorf("%s has secrets %s, want %s", name, got, want)
		}
	}
	if got := r.unit("early.service"); got.RestartGeneration != 0 || got.Number != 3 {
		t.Errorf("new secrets made of the unit %v", got)
	}
	// The previous version can come back, on request with the value that the secret had then.
	r.agreesTo("db")
	r.change(api.Change{Name: "early.service", Existing: true, Version: 2})
	if got := fmt.Sprint(r.unit("early.service").Secrets); got != "map[db:1]" {
		t.Errorf("gone back to version 2, it has secrets %s", got)
	}
	list, err := r.client.Secrets(r.ctx)
	must(t, err)
	var got []string
	for _, s := range list.Secrets {
		got = append(got, fmt.Sprint(s.Name, " ", s.Revision, " ", s.Units))
	}
	if text, want := strings.Join(got, "; "), "db 2 [early.service late.service]; free 1 []; large 1 []"; text != want {
		t.Errorf("listed as %q, want %q", text, want)
	}
	for name, want := range map[string]string{
		"db":   "exit 5: pin:in-use db early.service late.service",
		"free": "", "gone": "exit 4: pin:no-such-secret gone",
	} {
		got := ""
		if err := r.client.RemoveSecret(r.ctx, name); err != nil {
			got = fmt.Sprintf("exit %d: %v", api.ExitCode(err), err)
		}
		if !golden.Equal(t, got, want) {
			t.Errorf("remove %s: got %q, want %q", name, got, want)
		}
	}
	found, err := r.store.Range(r.ctx, registry.Prefix(registry.SecretsPrefix+"free"))
	if err != nil || len(found.Records) != 0 {
		t.Errorf("of a removed secret is left: %v, %v", found.Records, err)
	}
}

// TestSecretOfTheVersionBefore: a secret can't be removed if a unit needs it when its new
// version fails.
func TestSecretOfTheVersionBefore(t *testing.T) {
	r := newRig(t)
	r.setSecret("db", "one")
	r.mustSubmit(usesDB, api.TargetLaunched, "web.service")
	h := unit.HashOf([]byte(web))
	if _, err := r.client.Apply(r.ctx, api.Apply{Files: map[unit.Hash][]byte{h: []byte(web)},
		Changes: []api.Change{{Name: "web.service", File: h, Target: api.TargetLaunched, Replace: true}}}); err != nil {
		t.Fatal(err)
	}
	if err := r.client.RemoveSecret(r.ctx, "db"); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("while the new version is watched: %v", err)
	}
	u := r.unit("web.service")
	u.Rollout = nil
	r.put(registry.UnitKey("web.service"), u)
	if err := r.client.RemoveSecret(r.ctx, "db"); err != nil {
		t.Errorf("once it has settled: %v", err)
	}
}

func TestOnlyTheMachineOfAUnitGetsItsSecrets(t *testing.T) {
	r := newRig(t)
	const text = "correct horse battery staple"
	r.setSecret("db", "older")
	r.setSecret("db", text)
	r.setSecret("other", "x")
	hash := string(r.mustSubmit(usesDB, api.TargetLaunched, "web.service").Units[0].Hash)
	assign := func(secrets map[string]uint64, target registry.Target) {
		r.put(registry.AssignmentKey(machineB, "web.service"), &registry.Assignment{File: hash, Target: target, Generation: 1, Secrets: secrets})
	}
	ask := func(role pki.Role, m registry.MachineID) string {
		got, err := rpc.Do(r.ctx, r.as(role, string(m)), calls.UnitSecretsCall, api.UnitSecretsRequest{Unit: "web.service"})
		if err != nil {
			return fmt.Sprintf("exit %d: %v", api.ExitCode(err), err)
		}
		var all []string
		for _, name := range slices.Sorted(maps.Keys(got.Secrets)) {
			all = append(all, fmt.Sprintf("%s %d %s", name, got.Secrets[name].Revision, got.Secrets[name].Text))
		}
		return strings.Join(all, "; ")
	}
	for _, step := range []struct {
		name    string
		secrets map[string]uint64
		target  registry.Target
		role    pki.Role
		machine registry.MachineID
		want    string
	}{
		{"its machine", map[string]uint64{"db": 2}, registry.Target_LAUNCHED, pki.Machine, machineB, "db 2 " + text},
		{"a control machine that has it", map[string]uint64{"db": 2}, registry.Target_LOADED, pki.Control, machineB, "db 2 " + text},
		{"in the revision that it has there", map[string]uint64{"db": 1}, registry.Target_LAUNCHED, pki.Machine, machineB, "db 1 older"},
		{"another machine", map[string]uint64{"db": 2}, registry.Target_LAUNCHED, pki.Machine, machineC, "exit 5: pin:not-assigned web.service cccccccc..."},
		{"another control machine", map[string]uint64{"db": 2}, registry.Target_LAUNCHED, pki.Control, machineC, "exit 5: pin:not-assigned web.service cccccccc..."},
		{"once it is to go", map[string]uint64{"db": 2}, registry.Target_GONE, pki.Machine, machineB, "exit 5: pin:being-removed web.service bbbbbbbb..."},
		{"what its file doesn't name", map[string]uint64{"other": 1}, registry.Target_LAUNCHED, pki.Machine, machineB, "exit 5: pin:not-named web.service other"},
		{"an operator", map[string]uint64{"db": 2}, registry.Target_LAUNCHED, pki.Admin, "ann", "exit 5: pin:wrong-role ann admin machine control"},
	} {
		assign(step.secrets, step.target)
		if got := ask(step.role, step.machine); !golden.Equal(t, got, step.want) {
			t.Errorf("%s: got %q, want %q", step.name, got, step.want)
		}
	}

	everything, err := r.store.Range(r.ctx, registry.Everything())
	must(t, err)
	for _, rec := range everything.Records {
		if bytes.Contains(rec.Value, []byte("horse")) {
			t.Errorf("%s says what the secret does", rec.Key)
		}
	}
	r.stopOperations() // they read the authority
	r.control.Authority = nil
	r.reconfigure()
	if got := r.setSecret("db", text); !golden.Equal(t, got, "pin:no-authority") || strings.Contains(got, "horse") {
		t.Errorf("without the authority: %s", got)
	}
}

// The record of a secret that another key sealed can be replaced.
func TestSecretOfAnotherAuthority(t *testing.T) {
	r := newRig(t)
	r.mustSubmit(usesDB, api.TargetLaunched, "web.service")
	r.put(registry.SecretKey("db"), &registry.Secret{Revision: 4, Kept: []uint64{4}})
	r.put(registry.SealedKey("db", 4), &registry.Sealed{Text: []byte("sealed elsewhere")})
	r.put(registry.AssignmentKey(machineB, "web.service"), &registry.Assignment{File: string(unit.HashOf([]byte(usesDB))), Target: registry.Target_LAUNCHED, Secrets: map[string]uint64{"db": 4}})
	_, err := rpc.Do(r.ctx, r.as(pki.Machine, string(machineB)), calls.UnitSecretsCall,
		api.UnitSecretsRequest{Unit: "web.service"})
	var p *api.Problem
	if !errors.As(err, &p) || !golden.Equal(t, p.Message, "pin:sealed-elsewhere set db") {
		t.Errorf("a text that can't be opened: %v", err)
	}
	if got := r.setSecret("db", "new"); got != "revision 5 changed true; web.service generation 2" {
		t.Errorf("set again: %s", got)
	}
}

// TestRemovedSecretMeetsSubmit: a removal that looked before a unit named the secret
// changes nothing.
func TestRemovedSecretMeetsSubmit(t *testing.T) {
	r := newRig(t)
	r.setSecret("db", "one")
	before, err := r.store.Range(r.ctx, registry.Single(registry.SecretKey("db")))
	if err != nil || len(before.Records) != 1 {
		t.Fatalf("the secret: %v, %v", before.Records, err)
	}
	r.mustSubmit(usesDB, api.TargetLaunched, "a.service", "b.service")
	precondition := registry.Precondition{Key: registry.SecretKey("db"), Modified: before.Records[0].Modified}
	if _, err := r.store.Commit(r.ctx, []registry.Precondition{precondition}, []registry.Op{{Delete: registry.Single(precondition.Key)}}); !errors.Is(err, registry.ErrPrecondition) {
		t.Errorf("the removal: %v, want %v", err, registry.ErrPrecondition)
	}
	if got := r.setSecret("db", "one"); got != "revision 1 changed false" {
		t.Errorf("the secret afterwards: %s", got)
	}
}
