package server

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

const protectedPgdata = withPgdata + "[X-Cluster]\nCopies=2\nMaxLoss=1min\nBackup=daily\n"

// protectedShopRig has a cluster whose set shop has got a standby and backups since its first release.
func protectedShopRig(t *testing.T) *rig {
	r := newRig(t)
	must(t, r.beginRelease(r.client, releaseOf("db.service", withPgdata+"Exec=first\n")))
	r.editRelease(func(first *registry.Release) { first.Phase = registry.ReleasePhase_RELEASE_GOOD })
	r.applyTo("shop", "db.service", withPgdata+"Exec=first\n")
	r.applyTo("shop", "db.service", protectedPgdata)
	r.heldBy(machineB, "pgdata")
	return r
}

// The rig's client sends no consent of its own.
func TestClusterRefusesLossesWithoutConsent(t *testing.T) {
	gone := api.Apply{Changes: []api.Change{{Name: "db.service", Target: api.TargetGone}}}
	for name, call := range map[string]func(context.Context, *rig) error{
		"a new text": func(ctx context.Context, r *rig) error {
			request := intoSet("shop", "db.service", withPgdata)
			return errOf(r.client.Apply(ctx, request))
		},
		"a release": func(ctx context.Context, r *rig) error {
			return errOf(api.ReleaseCall.At("shop").Do(ctx, r.client, releaseOf("db.service", withPgdata)))
		},
		"a destroyed unit": func(ctx context.Context, r *rig) error { return errOf(r.client.Apply(ctx, gone)) },
		"a destroyed set": func(ctx context.Context, r *rig) error {
			return api.DestroySetCall.At("shop").Send(ctx, r.client, api.None{})
		},
		"a blank secret": func(ctx context.Context, r *rig) error {
			return errOf(r.client.SetSecret(ctx, "db", api.SecretText{Text: []byte("\n")}))
		},
	} {
		r := protectedShopRig(t)
		r.setSecret("db", "swordfish")
		before := r.cache.View().Revision()
		err := call(r.ctx, r)
		refusal, _ := errors.AsType[*api.Problem](err)
		if api.IDOf(err) != api.Unprotects || api.ExitCode(err) != api.ExitRefused || len(refusal.Unprotects.Losses) == 0 {
			t.Fatalf("%s: got %v", name, err)
		}
		declined := api.Consent{Review: func(context.Context, api.Unprotection) error { return context.Canceled }}
		if err := call(api.WithConsent(r.ctx, declined), r); !errors.Is(err, context.Canceled) {
			t.Errorf("%s, declined: got %v", name, err)
		}
		if found, err := r.store.Range(r.ctx, registry.Everything()); err != nil || found.Revision != before {
			t.Errorf("%s: a refusal has changed the registry (%v)", name, err)
		}
		for _, other := range []api.Subjects{"yes", "other,pgdata2"} {
			if err := call(api.WithConsent(r.ctx, api.Consent{Subjects: other}), r); api.IDOf(err) != api.Unprotects {
				t.Errorf("%s, with consent for %s: got %v", name, other, err)
			}
		}
		if err := call(api.WithConsent(r.ctx, api.Consent{Subjects: refusal.Unprotects.Subjects()}), r); err != nil {
			t.Errorf("%s, with consent: %v", name, err)
		}
	}
}

func TestAgreementCoversOnlyTheLossesThatWereShown(t *testing.T) {
	r := protectedShopRig(t)
	var shown []int
	review := func(_ context.Context, u api.Unprotection) error {
		shown = append(shown, len(u.Losses))
		if len(shown) == 1 { // a colleague adds a volume while the question is open
			r.applyTo("shop", "db.service", strings.Replace(protectedPgdata, "Volume=", "Volume=more:/m\nVolume=", 1))
		}
		return nil
	}
	ctx := api.WithConsent(r.ctx, api.Consent{Review: review})
	must(t, errOf(r.client.Apply(ctx, intoSet("shop", "db.service", withPgdata))))
	if len(shown) != 2 || shown[1] <= shown[0] {
		t.Errorf("the questions had %v losses; want a second one with more", shown)
	}
}

func TestRollbackKeepsProtectionsUnlessItHasConsent(t *testing.T) {
	for named, wantsKeys := range map[api.Subjects]bool{"": true, "other": true, "pgdata": false} {
		r := protectedShopRig(t)
		ctx := api.WithConsent(r.ctx, api.Consent{Subjects: named})
		check := func(what string, file unit.Hash) {
			text, err := r.client.File(ctx, file)
			must(t, err)
			hasKeys := strings.Contains(string(text), "Copies=2\nMaxLoss=1min\nBackup=daily")
			if !strings.Contains(string(text), "Exec=first") || hasKeys != wantsKeys {
				t.Errorf("%s with consent for %q: got\n%s", what, named, text)
			}
		}
		must(t, errOf(api.ReleaseCall.At("shop").Do(ctx, r.client, api.ReleaseRequest{BackTo: 1})))
		list, err := api.ReleaseUnitsCall.At("shop").At("2").Do(ctx, r.client, api.None{})
		must(t, err)
		check("the set", list.Units[0].File)
		must(t, errOf(r.client.Apply(ctx, api.Apply{Changes: []api.Change{{Name: "db.service", Version: 1}}})))
		check("the unit", unit.Hash(r.unit("db.service").File))
	}
}

func TestWaitingReleaseEndsOnlyTheAgreedProtections(t *testing.T) {
	const withSecret = confinedBase + "Secret=db,type=env,target=PW\n"
	for isAgreed, want := range map[bool]string{true: api.ReleaseInProgress, false: api.ReleaseFailed} {
		r := busyRig(t)
		if isAgreed {
			r.giveText("shop-db.service", withSecret)
		}
		ctx := api.WithConsent(r.ctx, api.Consent{Subjects: "db"})
		request := releaseOf("shop-db.service", confinedBase+"Environment=PW=\n")
		must(t, errOf(api.ReleaseCall.At("shop").Do(ctx, r.client, request)))
		r.giveText("shop-db.service", withSecret)
		if release, _ := r.nextTurn(); release.State != want {
			t.Errorf("agreed %t: got %s, %+v", isAgreed, release.State, release.Failure)
		}
	}
}

func TestPlanReportsTheEndOfAGuardThatARollbackHasKept(t *testing.T) {
	for kept, want := range map[string]string{
		"a.s.example" + fromOffice:                       "ends the access rule allow=192.0.2.0/24 of a.s.example",
		"a.s.example; a.s.example/admin password=admins": "ends the access rule password=admins of a.s.example/admin",
	} {
		r := guardedRig(t)
		r.agreesTo("a.s.example,a.s.example/admin")
		r.mustApplyAll(webRoutes("a.s.example"), webRoutes(kept), webRoutes("a.s.example"))
		r.agreesTo("")
		r.editRecord("shop-web.service", func(u *registry.Unit) { u.History[1].Failed = "it exited" })
		err := errOf(r.client.Apply(r.ctx, webRoutes("a.s.example port=81")))
		if api.IDOf(err) != api.Unprotects || !strings.Contains(err.Error(), want) {
			t.Errorf("the next text: got %v, want %q", err, want)
		}
		err = errOf(r.client.Apply(r.ctx, shopRuns("shop-door.service", shopRoutes("a.s.example/admin/x"))))
		if api.IDOf(err) != api.Unprotects {
			t.Errorf("another unit's route below %q: got %v", kept, err)
		}
		pin := api.Change{Name: "shop-web.service", Images: map[string]string{"busybox": pushedDigest(1)}}
		r.mustApplyAll(onlyChange(pin), webRoutes(kept+" port=81"))
	}
}
