package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

// busyRig has a first release of shop under way.
func busyRig(t *testing.T) *rig {
	r := newRig(t)
	must(t, r.beginRelease(r.client, releaseOf("shop-web.service", confinedBase)))
	return r
}

// nextTurn ends the release under way, and returns the newest one once that no longer waits.
func (r *rig) nextTurn() (api.Release, map[unit.Name]api.ReleaseUnit) {
	r.t.Helper()
	set, err := api.SetCall.At("shop").Do(r.ctx, r.client, api.None{})
	if err != nil || !set.Latest().Waits() || set.Latest().State != api.ReleaseInProgress {
		r.t.Fatalf("got %+v, %v; want a waiting release", set, err)
	}
	r.editRelease(func(last *registry.Release) { last.Phase = registry.ReleasePhase_RELEASE_GOOD })
	for deadline := time.Now().Add(time.Minute); set.Latest().Waits(); {
		set, err = api.SetCall.At("shop").With("revision", fmt.Sprint(set.Revision)).Do(r.ctx, r.client, api.None{})
		if err != nil || time.Now().After(deadline) {
			r.t.Fatalf("the release has not got its turn: %+v, %v", set, err)
		}
	}
	units := map[unit.Name]api.ReleaseUnit{}
	if !set.Latest().NotBegun {
		list, err := api.ReleaseUnitsCall.At("shop").At(fmt.Sprint(set.Latest().Number)).Do(r.ctx, r.client, api.None{})
		must(r.t, err)
		for _, u := range list.Units {
			units[u.Name] = u
		}
	}
	return set.Latest(), units
}

func TestTurns_OtherServicesStayAsTheyAreAtTheTurn(t *testing.T) {
	for client, shown := range map[string]*api.ShownPlan{"without a plan": nil, "with a plan": {KeepsOthers: true}} {
		r := busyRig(t)
		request := releaseOf("shop-mail.service", confinedBase)
		request.Shown = shown
		for _, name := range []unit.Name{"shop-api.service", "shop-gone.service"} {
			r.applyTo("shop", name, confinedBase)
			request.Units = append(request.Units, api.ReleaseUnit{Name: name, File: request.Units[0].File, Keep: true})
		}
		r.editRelease(func(last *registry.Release) { last.Phase = registry.ReleasePhase_RELEASE_FORWARD })
		must(t, r.beginRelease(r.deployer("shop"), request))
		later := r.giveText("shop-api.service", confinedBase+"Exec=later\n")
		r.giveText("shop-new.service", confinedBase)
		r.change(api.Change{Name: "shop-gone.service", Target: api.TargetGone})
		release, units := r.nextTurn()
		if len(units) != 3 || units["shop-api.service"].File != later || units["shop-new.service"].File == "" {
			t.Errorf("client %s: got %+v, %+v; want mail, the later api, and new", client, release.Failure, units)
		}
	}
}

// giveText writes a unit of shop, as the engine does for a release.
func (r *rig) giveText(name unit.Name, text string) unit.Hash {
	hash := unit.HashOf([]byte(text))
	r.write(registry.Op{Key: registry.FileKey(hash), Value: []byte(text)})
	record := &registry.Unit{File: string(hash), Target: registry.Target_LAUNCHED, Set: "shop", Generation: 9}
	r.put(registry.UnitKey(name), record)
	return hash
}

func TestTurns_SecretsAndImagesAreThoseOfTheRequest(t *testing.T) {
	r := busyRig(t)
	r.pushApp("shop", 1)
	r.storeValue(rpc.Of(api.StoreSecretsCall), r.client, "own")
	must(t, r.beginRelease(r.client, releaseOf("shop-web.service", runsApp+"Secret=db\n")))
	r.pushApp("shop", 2)
	for i := range 20 {
		r.storeValue(rpc.Of(api.StoreSecretsCall), r.client, fmt.Sprint("later", i))
	}
	_, units := r.nextTurn()
	if web := units["shop-web.service"]; web.Secrets["db"] != 1 || web.Images["app:1"] != pushedDigest(1) {
		t.Errorf("got %+v; want the first secret and the first push", web)
	}
}

func TestTurns_Refusals(t *testing.T) {
	protect := func(r *rig) { r.giveText("shop-db.service", keeping("shop-pg", adminsKeys)) }
	revoke := func(r *rig) {
		r.put(registry.OperatorKey("ci"), &registry.Operator{RevokedUnixMs: r.clock.now().UnixMilli()})
	}
	for _, tt := range []struct {
		want       string
		isDeployer bool
		meanwhile  func(*rig)
	}{
		{"more than the one shown: backups of shop-pg end", false, protect},
		{"a deployer may not", true, protect},
		{"was revoked", true, revoke},
	} {
		r := busyRig(t)
		client := r.client
		if tt.isDeployer {
			client = r.deployer("shop")
		}
		must(t, r.beginRelease(client, releaseOf("shop-db.service", keeping("shop-pg", ""))))
		tt.meanwhile(r)
		release, _ := r.nextTurn()
		if release.State != api.ReleaseFailed || !strings.Contains(release.Failure.Cause, tt.want) {
			t.Errorf("got %s, %+v; want a failure with %q", release.State, release.Failure, tt.want)
		}
	}
}

func TestTurns_FailedPullIsLeftOutUntilTheNextPull(t *testing.T) {
	r := busyRig(t)
	with := func(n int) *registry.UnitState {
		return &registry.UnitState{Version: &registry.UnitVersion{Images: map[string]string{"app:1": pushedDigest(n)}}}
	}
	must(t, r.pullApp(r.client, "shop", 2))
	record := &registry.Set{Releases: []*registry.Release{{SubmittedUnixMs: r.clock.now().UnixMilli()}}}
	apps.NoteFailedImages(record, &registry.ReleaseUnits{Before: with(1), Want: with(2)})
	r.put(registry.SetKey("shop"), record)
	r.applyTo("shop", "web.service", runsApp)
	r.wantText("after the failure", r.pushOf("web.service"), "1")
	r.clock.move(time.Second)
	must(t, r.pullApp(r.client, "shop", 2))
	r.change(api.Change{Name: "web.service", NewImages: true})
	r.wantText("after another pull", r.pushOf("web.service"), "2")
}

func TestTurns_OneOffUnitInterruptsNothing(t *testing.T) {
	r := busyRig(t)
	request := releaseOf("shop-mail.service", confinedBase)
	must(t, r.beginRelease(r.client, request))
	run := api.Change{Name: "shop-run.service", File: request.Units[0].File, Set: "shop", OneOff: true}
	run.Target = api.TargetLaunched
	_, err := r.deployer("shop").Apply(r.ctx, api.Apply{Files: request.Files, Changes: []api.Change{run}})
	must(t, err)
	set, err := api.SetCall.At("shop").Do(r.ctx, r.client, api.None{})
	must(t, err)
	for _, release := range set.Releases {
		if !release.UnderWay() {
			t.Errorf("release %d is %s", release.Number, release.State)
		}
	}
	if release, _ := r.nextTurn(); release.NotBegun {
		t.Errorf("the waiting release is refused: %+v", release.Failure)
	}
}
