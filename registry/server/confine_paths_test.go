package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// These are the ways in which a unit could get something that was not judged with its text.

// answers compares the exit code and the beginning of the message.
func (r *rig) answers(want string, err error) {
	r.t.Helper()
	if got := fmt.Sprint(api.ExitCode(err), " ", err); !strings.HasPrefix(got, want) {
		r.t.Errorf("got %q, want %q", got, want)
	}
}

func errOf[T any](_ T, err error) error { return err }

func (r *rig) changeAs(c *api.Client, changes ...api.Change) error {
	return errOf(c.Apply(r.ctx, api.Apply{Changes: changes}))
}

func (r *rig) beginRelease(c *api.Client, request api.ReleaseRequest) error {
	return errOf(api.ReleaseCall.At("shop").Do(r.ctx, c, request))
}

// editRelease changes the latest release of shop, as the engine would.
func (r *rig) editRelease(edit func(*registry.Release)) {
	found, err := r.store.Range(r.ctx, registry.Single(registry.SetKey("shop")))
	must(r.t, err)
	set, err := registry.Decode[registry.Set](found.Records[0])
	must(r.t, err)
	edit(set.Releases[0])
	r.put(registry.SetKey("shop"), set)
}

func TestDeployersInstancesAreJudged(t *testing.T) {
	const plain = "[Service]\nExecStart=/bin/echo %I\n"
	r := newRig(t)
	ci := r.deployer("shop")
	apply := func(units ...string) error { return errOf(ci.Apply(r.ctx, intoSet("shop", units...))) }
	r.mustApplyAll(intoSet("shop", "tool@.service", plain))
	r.answers("0", apply("part@.service", confinedBase, "part@-srv.service", confinedBase, "web@.service", confinedBase+"[Unit]\nRequires=part@%i.service\n"))
	r.answers("0", apply("part@.service", confinedBase+"Volume=%I:/x\n"))
	if found, _ := r.store.Range(r.ctx, registry.Single(registry.DeployedKey("shop"))); len(found.Records) != 1 {
		t.Error("the engine is not told that a deployer has changed the set")
	}
	for _, key := range []string{"Requires", "BindsTo", "Requisite"} {
		r.answers("5 a.service:5: the instance part@-etc.service does not exist", apply("a.service", confinedBase+"[Unit]\n"+key+"=part@-etc.service\n"))
	}
	r.answers("5 a.timer:3: the instance tool@x.service does not exist", apply("a.timer", "[Timer]\nOnCalendar=daily\nUnit=tool@x.service\n"))
	r.answers("5 tool@x.timer: the instance tool@x.service does not exist", apply("tool@x.timer", "[Timer]\nOnCalendar=daily\n"))
	r.answers("0", r.changeAs(ci, api.Change{Name: "web@11.service"}, api.Change{Name: "part@11.service"}))
	for _, c := range []*api.Client{ci, r.client} {
		r.answers("5 part@-srv.service:4: a deployer may not mount /srv", r.changeAs(c, api.Change{Name: "part@-srv.service", Target: api.TargetLaunched}))
		r.answers("5 part@-etc.service:4: a deployer may not mount /etc", r.changeAs(c, api.Change{Name: "part@-etc.service"}))
	}
	r.answers("0", r.changeAs(r.client, api.Change{Name: "tool@x.service"}, api.Change{Name: "part@22.service"}))
	r.answers("0", r.changeAs(r.client, api.Change{Name: "web@22.service"}))
	r.answers("5 a.service:5: part@22.service is not a unit of the application", apply("a.service", confinedBase+"[Unit]\nRequires=part@22.service\n"))
}

// interrupting returns a release of one unit that does not wait for its turn.
func interrupting(name unit.Name, text string) api.ReleaseRequest {
	request := releaseOf(name, text)
	request.Interrupt = true
	return request
}

func TestReleaseUnderWayUsesItsSecrets(t *testing.T) {
	r := newRig(t)
	ci := r.deployer("shop")
	r.setValues(ci, "shop", "key=mine")
	r.answers("0", r.beginRelease(ci, releaseOf("web.service", confinedBase+"Secret=key\n")))
	r.answers("5 secret key: web.service names it", errOf(api.RemoveSecretCall.At("key").Do(r.ctx, ci, api.None{})))
	r.answers("0", r.beginRelease(r.client, interrupting("web.service", confinedBase+"Secret=unset\n")))
	if got := r.setValues(r.deployer("bank"), "bank", "unset=theirs"); !strings.Contains(got, "a unit outside the application bank names unset") {
		t.Errorf("another set creates a secret that the release names: %s", got)
	}
}

func TestDeployerGetsNoRevisionOfAnothersSecret(t *testing.T) {
	const text = confinedBase + "Secret=key\n"
	r := newRig(t)
	ci := r.deployer("shop")
	r.setValues(ci, "shop", "key=first")
	r.answers("0", errOf(ci.Apply(r.ctx, intoSet("shop", "web.service", text))))
	r.answers("0", r.beginRelease(ci, releaseOf("web.service", text)))
	r.editRelease(func(release *registry.Release) { release.Phase = registry.ReleasePhase_RELEASE_GOOD })
	r.setValues(ci, "shop", "key=second")
	r.answers("0", errOf(api.DryRunReleaseCall.At("shop").Do(r.ctx, ci, api.ReleaseRequest{BackTo: 2})))
	const refused = "5 web.service: it would get another value of the secret key"
	r.put(registry.SecretKey("key"), &registry.Secret{Revision: 3, Kept: []uint64{3, 2, 1}, Set: "bank"})
	for _, named := range []api.Subjects{"key", ""} { // it goes back to the first value, or takes the latest
		r.ctx = api.WithConsent(r.ctx, api.Consent{Subjects: named})
		r.answers(refused, r.beginRelease(ci, api.ReleaseRequest{BackTo: 2}))
		r.answers(refused, r.changeAs(ci, api.Change{Name: "web.service", Version: 1}))
	}
	r.answers(refused, r.changeAs(ci, api.Change{Name: "web.service", NewSecrets: true}))
	r.answers("0", r.changeAs(ci, api.Change{Name: "web.service", Target: api.TargetGone}))
}

func TestDeployersRollbackOfDigestsIsJudged(t *testing.T) {
	const text = "[Container]\nImage=busybox\n"
	r := newRig(t)
	pin := func(digit string) {
		r.answers("0", r.changeAs(r.client, api.Change{Name: "tool.service", Images: map[string]string{"busybox": "sha256:" + strings.Repeat(digit, 64)}}))
	}
	r.mustApplyAll(intoSet("shop", "tool.service", text))
	pin("1")
	r.answers("0", r.beginRelease(r.client, releaseOf("tool.service", text)))
	r.editRelease(func(release *registry.Release) { release.Phase = registry.ReleasePhase_RELEASE_GOOD })
	r.answers("0", errOf(api.DryRunReleaseCall.At("shop").Do(r.ctx, r.deployer("shop"), api.ReleaseRequest{BackTo: 2})))
	pin("2")
	r.answers("5 tool.service", r.beginRelease(r.deployer("shop"), api.ReleaseRequest{BackTo: 2}))
	r.answers("0", r.beginRelease(r.client, api.ReleaseRequest{BackTo: 2}))
}

func TestBundledFileIsNoText(t *testing.T) {
	const hidden = confinedBase + "Environment=WORD=hidden\n"
	r := newRig(t)
	ci := r.deployer("shop")
	r.mustApplyAll(intoSet("hidden", "vault.service", hidden))
	inner := bundle.Append([]byte(confinedBase), []bundle.File{{Path: "f", Mode: 0o644, Hash: unit.HashOf([]byte(hidden))}})
	a := intoSet("shop", "a.service", string(bundle.Append([]byte(confinedBase), []bundle.File{{Path: "g", Mode: 0o644, Hash: unit.HashOf(inner)}})))
	a.Files[unit.HashOf(inner)] = inner
	r.answers("0", errOf(ci.Apply(r.ctx, a)))
	r.answers("2 b.service: file", r.changeAs(ci, api.Change{Name: "b.service", File: unit.HashOf(inner), Set: "shop"}))
	r.answers("0", r.changeAs(ci, api.Change{Name: "b.service", File: a.Changes[0].File, Set: "shop"}))
}

func TestRequestsAddLittleToRecords(t *testing.T) {
	r := newRig(t)
	long := "x" + strings.Repeat("é", 40<<10) // the limit falls inside a character
	a := intoSet("shop", "web.service", confinedBase)
	a.Why = long
	r.mustApplyAll(a)
	request := releaseOf("web.service", confinedBase)
	request.Why = long
	r.answers("0", r.beginRelease(r.client, request))
	r.editRelease(func(release *registry.Release) {
		if want := long[:api.ReasonMax-1]; release.Why != want || r.unit("web.service").Why != want {
			t.Errorf("the reasons have %d and %d bytes, want %d", len(release.Why), len(r.unit("web.service").Why), len(want))
		}
	})
	request.Images = map[string]string{"web": long}
	r.answers("2 application shop: the replaced images", r.beginRelease(r.client, request))
	request.Images, request.JobTimeout = nil, 8*24*time.Hour
	r.answers("2 application shop: the time limit", r.beginRelease(r.client, request))
	r.answers("2 web.service: the names and digests", r.changeAs(r.client, api.Change{Name: "web.service", Images: map[string]string{long: "sha256:" + strings.Repeat("0", 64)}}))
}

func TestOperatorsInstanceOfDeployersTemplate(t *testing.T) {
	const text, detached = confinedBase + "Secret=key\n", "web@7.service: an operator has created this instance outside the application"
	r := newRig(t)
	ci := r.deployer("shop")
	r.setValues(ci, "shop", "key=mine")
	r.answers("0", errOf(ci.Apply(r.ctx, intoSet("shop", "web@.service", text))))
	r.answers("0", r.changeAs(r.client, api.Change{Name: "web@7.service"}))
	r.answers("5 "+detached, errOf(ci.Apply(r.ctx, intoSet("shop", "web@7.service", text))))
	r.answers("5 "+detached, errOf(api.DestroySetCall.At("shop").Do(r.ctx, ci, api.None{})))
	if got := r.setValues(ci, "shop", "key=new"); !strings.Contains(got, detached) {
		t.Errorf("secret set: %s", got)
	}
	if applied, err := ci.Apply(r.ctx, intoSet("shop", "web@.service", text+"# new\n")); err != nil || !strings.Contains(fmt.Sprint(applied.Notes), detached) {
		t.Errorf("a new text of the template: %+v, %v", applied, err)
	}

	request := releaseOf("web@7.service", text)
	request.Units[0].Follows = true
	r.answers("0", r.beginRelease(r.client, request))
	r.editRelease(func(release *registry.Release) {
		release.JobsRun, release.Failure = []string{"web@7.service"}, &registry.ReleaseFailure{Unit: "web@7.service"}
	})
	set, err := api.SetCall.At("shop").Do(r.ctx, ci, api.None{})
	must(t, err)
	units, err := api.ReleaseUnitsCall.At("shop").At("2").Do(r.ctx, ci, api.None{})
	must(t, err)
	if got := fmt.Sprint(set.Releases[0].JobsRun, set.Releases[0].Failure.Unit, units.Units); strings.Contains(got, "web@7") {
		t.Errorf("the release shows a unit outside the set: %s", got)
	}
}
