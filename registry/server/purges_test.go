package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/apps/purge"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit"
)

const (
	previewUnit = unit.Name("pr-web.service")
	asPreview   = "[X-Cluster]\nAppliedAs=pr\n"
	plainText   = "[Service]\nExecStart=/bin/web\n"
)

// leadingRig has a leader of this release, but no engine.
func leadingRig(t *testing.T) *rig {
	t.Parallel()
	r := newRig(t)
	record := registry.Lookup[registry.Machine](r.freshView(), registry.MachineKey(machineA))
	r.put(registry.MachineKey(machineA), version.Current.MarkMachine(record))
	r.put(registry.LeaderKey, version.Current.Candidate(machineA, "boot"))
	return r
}

func (r *rig) freshView() registry.View {
	r.t.Helper()
	must(r.t, r.cache.Fresh(r.ctx))
	return r.cache.View()
}

func (r *rig) holds(key string) bool {
	_, is := r.freshView().Get(key)
	return is
}

func (r *rig) awaitPurgeState(what string, holds func() bool) {
	r.t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			r.t.Fatalf("waited in vain until %s:\n%s", what, r.log)
		}
	}
}

func (r *rig) awaitLogged(text string) {
	r.t.Helper()
	r.awaitPurgeState("the log has "+text, func() bool { return strings.Contains(r.log.String(), text) })
}

// released gives the set pr a unit and a release, as the engine leaves them.
func (r *rig) released(text string) {
	r.t.Helper()
	r.stored("pr", previewUnit, text)
	release := &registry.Release{Number: 1, Phase: registry.ReleasePhase_RELEASE_GOOD}
	release.EndedUnixMs = r.clock.now().UnixMilli()
	r.put(registry.SetKey("pr"), &registry.Set{Releases: []*registry.Release{release}})
}

func (r *rig) stored(set string, name unit.Name, text string) {
	r.t.Helper()
	hash := unit.HashOf([]byte(text))
	record := &registry.Unit{Set: set, File: string(hash), Target: registry.Target_INACTIVE, Generation: 1}
	r.write(registry.Op{Key: registry.FileKey(hash), Value: []byte(text)},
		registry.Op{Key: registry.UnitKey(name), Value: registry.Encode(record)})
}

func (r *rig) declareData(c *api.Client, set string, d appcalls.Declaration) {
	r.t.Helper()
	must(r.t, rpc.Send(r.ctx, c, rpc.At(appcalls.DeclareCall, set), d))
}

func (r *rig) drop(key string) { r.write(registry.Op{Delete: registry.Single(key)}) }

func (r *rig) giveLifetime(c *api.Client, length time.Duration) error {
	return rpc.Send(r.ctx, c, rpc.At(appcalls.LifetimeCall, "pr"), appcalls.LifetimeChange{Length: length})
}

// later moves the clock, and wakes the leader.
func (r *rig) later(d time.Duration) {
	r.clock.move(d)
	r.alive(machineA)
}

func (r *rig) lifetimeOfPreview() *api.SetLifetime {
	r.t.Helper()
	set, err := api.SetCall.At("pr").Do(r.ctx, r.client, api.None{})
	must(r.t, err)
	return set.Lifetime
}

func (r *rig) purgePlan(c *api.Client) string {
	r.t.Helper()
	plan, err := rpc.Do(r.ctx, c, rpc.At(appcalls.DryRunPurgeCall, "pr"), api.None{})
	must(r.t, err)
	var text strings.Builder
	for _, item := range plan.Deletes {
		fmt.Fprintln(&text, "delete", item)
	}
	for _, item := range plan.Keeps {
		why, _, _ := strings.Cut(item.Why, ";")
		why, _, _ = strings.Cut(why, ",")
		fmt.Fprintf(&text, "keep %s: %s\n", item, why)
	}
	return text.String()
}

func TestPurge_KeepsWhatIsNotTheSetsAlone(t *testing.T) {
	r := leadingRig(t)
	r.released("[Container]\nImage=busybox\nSecret=pr-key\nSecret=pr-shared\nSecret=mail\nSecret=pr-restic\n" +
		"Volume=pr-data:/a\nVolume=pr-shared:/b\nVolume=orders:/c\nVolume=pr-visited:/d\nVolume=pr-copied:/e\n" + asPreview)
	r.stored("pr-2", "pr-2-web.service",
		"[Container]\nImage=busybox\nSecret=pr-shared\nVolume=pr-shared:/b\nVolume=pr-2-data:/a\n")
	for volume, user := range map[string]string{
		"pr-data": "pr-web", "pr-shared": "pr-web", "orders": "pr-web", "pr-visited": "report",
		"pr-2-data": "pr-2-web", "pr-3-data": "pr-3-web", "pr-copied": "pr-web",
	} {
		r.put(registry.VolumeKey(machineA, volume), &registry.Volume{Units: []string{user + ".service"}})
	}
	r.put(registry.DatasetKey("pr-copied"), &registry.Dataset{Primary: string(machineA), Volumes: []string{"pr-copied"}})
	for _, name := range []string{"pr-key", "pr-shared", "mail", "pr-3-key"} {
		r.setSecret(name, "value")
	}
	r.setSecret("pr-restic", "RESTIC_REPOSITORY=/srv/backups\nRESTIC_PASSWORD=x\n")
	r.declareData(r.client, "pr", appcalls.Declaration{
		Volumes: []string{"pr-data", "pr-shared", "orders", "pr-visited", "pr-copied"},
		Secrets: []string{"pr-key", "pr-shared", "mail", "pr-restic"},
	})
	for i, set := range []string{"pr", "pr-2", ""} {
		image := &registry.Image{Name: "example.test/app:1", Digest: pushedDigest(i), Set: set, Copies: 1}
		r.put(registry.ImageKey("image"+set), image)
	}
	image := fmt.Sprintf("delete image example.test/app:1@%.19s\n", pushedDigest(0))
	want := "delete unit pr-web.service\ndelete volume pr-copied\ndelete volume pr-data\ndelete secret pr-key\n" + image +
		`keep volume orders: it is not named after the application
keep volume pr-3-data: no unit of the application names it
keep secret mail: it is not named after the application
keep secret pr-3-key: no unit of the application names it
keep volume pr-shared: a unit outside the application uses it
keep volume pr-visited: a unit outside the application has used it
keep secret pr-restic: backups can't be read without it
keep secret pr-shared: a unit outside the application uses it
`
	if got := r.purgePlan(r.client); got != want {
		t.Errorf("an admin's plan:\n%s\nwant\n%s", got, want)
	}

	r.put(registry.VolumeOwnerKey("pr-data"), &registry.Owner{Set: "pr"})
	r.put(registry.VolumeOwnerKey("pr-copied"), &registry.Owner{Set: "pr"})
	want = "delete unit pr-web.service\ndelete volume pr-data\n" + image + "keep volume pr-copied: only an operator can delete it\n"
	if got := r.purgePlan(r.deployer("pr")); got != want {
		t.Errorf("a deployer's plan:\n%s\nwant\n%s", got, want)
	}
	_, err := rpc.Do(r.ctx, r.deployer("pr-2"), rpc.At(appcalls.PurgeCall, "pr"), api.None{})
	if api.ExitCode(err) != api.ExitRefused {
		t.Errorf("another set's deployer: %v", err)
	}
	_, err = rpc.Do(r.ctx, r.client, rpc.With(rpc.At(appcalls.PurgeCall, "pr"), "shown", "x"), api.None{})
	if err == nil || !r.holds(registry.SetKey("pr")) {
		t.Errorf("after the confirmation of another plan: %v", err)
	}
}

const undeclaredData = ": no apply has recorded it as the application's own\n"

func TestPurge_DeletesOnlyDeclaredData(t *testing.T) {
	r := leadingRig(t)
	r.released("[Container]\nImage=busybox\nSecret=pr-key\nVolume=pr-data:/a\n" + asPreview)
	r.setSecret("pr-key", "value")
	r.put(registry.VolumeKey(machineA, "pr-data"), &registry.Volume{Units: []string{string(previewUnit)}})
	r.put(registry.VolumeOwnerKey("pr-data"), &registry.Owner{Set: "pr"}) // it only gives access
	own := appcalls.Declaration{Volumes: []string{"pr-data"}, Secrets: []string{"pr-key"}}
	external := own
	external.ExternalVolumes = own.Volumes
	external.ExternalSecrets = own.Secrets
	const deleted = "delete volume pr-data\ndelete secret pr-key\n"
	for _, step := range []struct {
		about, set  string
		declaration appcalls.Declaration
		want        string
	}{
		{"nothing is declared", "pr", appcalls.Declaration{},
			"keep secret pr-key" + undeclaredData + "keep volume pr-data" + undeclaredData},
		{"the files declare them", "pr", own, deleted},
		{"an apply of other services", "pr", appcalls.Declaration{Volumes: []string{"pr-more"}}, deleted},
		{"a second application declares them", "qa", own, deleted},
		{"they turn external", "pr", external, "keep volume pr-data: it is external\nkeep secret pr-key: it is external\n"},
		{"then the second set may own the volume", "qa", own,
			"keep volume pr-data: it is external\nkeep secret pr-key: it is external\n"},
		{"and the first does not get it back", "pr", own, "delete secret pr-key\nkeep volume pr-data: it is external\n"},
	} {
		r.declareData(r.client, step.set, step.declaration)
		if got := strings.TrimPrefix(r.purgePlan(r.client), "delete unit pr-web.service\n"); got != step.want {
			t.Errorf("%s:\n%s\nwant\n%s", step.about, got, step.want)
		}
	}
}

func TestPurge_KeepsARepositorySecretInUTF16(t *testing.T) {
	r := leadingRig(t)
	r.released("[Container]\nImage=busybox\nSecret=pr-restic\n" + asPreview)
	value := "\xff\xfe"
	for _, c := range "RESTIC_REPOSITORY=/srv/backups\r\nRESTIC_PASSWORD=x\r\n" {
		value += string(c) + "\x00"
	}
	r.setSecret("pr-restic", value)
	r.declareData(r.client, "pr", appcalls.Declaration{Secrets: []string{"pr-restic"}})
	want := "delete unit pr-web.service\nkeep secret pr-restic: backups can't be read without it\n"
	if got := r.purgePlan(r.client); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// The units' texts are the only sign that a secret may be external, and a purge or a destroy removes them.
func TestPurge_KeepsAnUndeclaredSecretWithoutTheUnits(t *testing.T) {
	r := leadingRig(t)
	r.released("[Container]\nImage=busybox\nSecret=pr-key\n" + asPreview)
	values := api.SecretValues{Set: "pr", Secrets: []api.SecretValue{{Name: "pr-key", Text: []byte("value")}}}
	_, err := r.client.SetSecrets(r.ctx, values)
	must(t, err)
	const kept = "keep secret pr-key" + undeclaredData
	if got := r.purgePlan(r.client); got != "delete unit pr-web.service\n"+kept {
		t.Errorf("the first purge:\n%s", got)
	}
	r.drop(registry.UnitKey(previewUnit))
	r.drop(registry.SetKey("pr"))
	if got := r.purgePlan(r.client); got != kept {
		t.Errorf("the second purge:\n%s", got)
	}
}

func TestPurge_UnderWayKeepsUndeclaredData(t *testing.T) {
	r := leadingRig(t)
	r.setSecret("pr-key", "value")
	r.put(registry.VolumeKey(machineA, "pr-data"), &registry.Volume{})
	// A deployer can't claim what the set was not given.
	claim := appcalls.Declaration{Volumes: []string{"pr-data"}, Secrets: []string{"pr-key", "*"}}
	r.declareData(r.deployer("pr"), "pr", claim)
	contents := &registry.SetContents{Volumes: []string{"pr-data"}, Secrets: map[string]uint64{"pr-key": 1}}
	r.put(registry.PurgeKey("pr"), &registry.Purge{Epoch: purge.EpochOf(r.freshView()), Contents: contents})
	r.awaitLogged("application pr is purged; kept: volume pr-data")
	r.awaitLogged("to delete it: clusterctl volume rm pr-data")
	if !r.holds(registry.SecretKey("pr-key")) {
		t.Error("the secret is deleted")
	}
}

// waitingPurge has deleted all but a volume on machine B, which is off.
func waitingPurge(t *testing.T) *rig {
	r := leadingRig(t)
	r.machine(machineB, "beta", "")
	r.released("[Container]\nImage=busybox\nSecret=pr-key\nVolume=pr-data:/a\n" + asPreview)
	r.setSecret("pr-key", "value")
	r.put(registry.VolumeKey(machineB, "pr-data"), &registry.Volume{Units: []string{string(previewUnit)}})
	r.put(registry.VolumeOwnerKey("pr-data"), &registry.Owner{Set: "pr"})
	r.put(registry.DeployedKey("pr"), &registry.Owner{Set: "pr"})
	r.declareData(r.client, "pr", appcalls.Declaration{Volumes: []string{"pr-data"}, Secrets: []string{"pr-key"}})
	r.assign(machineB, previewUnit, registry.Target_GONE)
	_, err := rpc.Do(r.ctx, r.client, rpc.At(appcalls.PurgeCall, "pr"), api.None{})
	must(t, err)
	r.awaitPurgeState("the unit is destroyed", func() bool { return r.unit(previewUnit).Target == registry.Target_GONE })
	r.stopOperations() // another leader goes on
	r.startOperations()
	r.awaitPurgeState("only the machine is waited for", func() bool {
		return registry.Lookup[registry.Purge](r.freshView(), registry.PurgeKey("pr")).GetAbsentMachine() == string(machineB)
	})
	if r.holds(registry.SecretKey("pr-key")) || r.holds(registry.SealedKey("pr-key", 1)) {
		t.Error("the secret waits for the machine, too")
	}
	r.drop(registry.UnitKey(previewUnit))
	r.drop(registry.AssignmentKey(machineB, previewUnit))
	return r
}

func TestPurge_EndsWithTheLastCopy(t *testing.T) {
	r := waitingPurge(t)
	_, err := api.ReleaseCall.At("pr").Do(r.ctx, r.client, releaseOf(previewUnit, plainText))
	if err == nil || !strings.Contains(err.Error(), "being purged") {
		t.Errorf("a release during the purge: %v", err)
	}
	r.drop(registry.VolumeKey(machineB, "pr-data"))
	r.awaitLogged(`"application pr is purged"`)
	for rec := range r.freshView().Range(registry.Everything()) {
		if strings.Contains(rec.Key, "/pr") {
			t.Errorf("%s is left", rec.Key)
		}
	}
}

func TestPurge_SparesWhatHasComeSince(t *testing.T) {
	for news, change := range map[string]func(*rig){
		"leaves its volume pr-data": func(r *rig) {
			r.stored("shop", "web.service", "[Container]\nImage=busybox\nVolume=pr-data:/a\n")
		},
		"it has been applied again": func(r *rig) { r.released(plainText + asPreview) },
		"the cluster was restored":  func(r *rig) { r.put(registry.ClusterKey, &registry.Cluster{Id: testCluster, Epoch: 9}) },
	} {
		t.Run(news, func(t *testing.T) {
			r := waitingPurge(t)
			change(r)
			r.awaitLogged(news)
			r.awaitPurgeState("the purge has ended", func() bool { return !r.holds(registry.PurgeKey("pr")) })
			if !r.holds(registry.VolumeOwnerKey("pr-data")) {
				t.Error("the volume has lost its owner")
			}
		})
	}
}

func TestLifetime_OnlyForNewSets(t *testing.T) {
	for name, prepare := range map[string]func(*rig){
		"the set exists": func(r *rig) { r.released(plainText + asPreview) },
		"it has units":   func(r *rig) { r.stored("pr", previewUnit, plainText+asPreview) },
		"a destroyed one has left data": func(r *rig) {
			r.put(registry.VolumeKey(machineA, "pr-data"), &registry.Volume{Units: []string{string(previewUnit)}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := leadingRig(t)
			prepare(r)
			if err := r.giveLifetime(r.client, time.Hour); err == nil || r.holds(registry.LifetimeKey("pr")) {
				t.Errorf("got %v; want a refusal", err)
			}
		})
	}
}

// livingPreview is a set with a lifetime of 72 h.
func livingPreview(t *testing.T) *rig {
	r := leadingRig(t)
	r.put(registry.VolumeKey(machineA, "pr-imported"), &registry.Volume{}) // no unit has had it, so it is no obstacle
	must(t, r.giveLifetime(r.client, 72*time.Hour))
	r.released("[Service]\nLoadCredential=pr-key\nExecStart=/bin/web\n" + asPreview)
	r.awaitPurgeState("the lifetime is bound to the application", func() bool {
		return registry.Lookup[registry.Lifetime](r.freshView(), registry.LifetimeKey("pr")).GetSetCreated() != 0
	})
	return r
}

const lifetimeAnnounced = "application pr will be purged with its data in 18 h"

func TestLifetime_AJumpOfTheClockOnlyBeginsTheNotice(t *testing.T) {
	r := livingPreview(t)
	r.later(1000 * time.Hour)
	r.awaitLogged(lifetimeAnnounced)
	if left := r.lifetimeOfPreview().Ends.Sub(r.clock.now()); left < 17*time.Hour || left > 18*time.Hour {
		t.Errorf("after the jump %v are left, want 18 h", left)
	}
	r.later(-1000 * time.Hour)
	if left := r.lifetimeOfPreview().Ends.Sub(r.clock.now()); left < 71*time.Hour || left > 72*time.Hour {
		t.Errorf("with the clock corrected %v are left, want 72 h", left)
	}
	r.later(50 * time.Hour)
	must(t, r.giveLifetime(r.client, 0))
	if left := r.lifetimeOfPreview().Ends.Sub(r.clock.now()); left < 71*time.Hour {
		t.Errorf("after a renewal %v are left, want 72 h", left)
	}
	r.later(55 * time.Hour)
	r.awaitPurgeState("the second announcement", func() bool { return strings.Count(r.log.String(), lifetimeAnnounced) == 2 })
	r.later(18 * time.Hour)
	r.awaitLogged("application pr has reached the end of its lifetime")
	r.awaitPurgeState("the unit is destroyed", func() bool { return r.unit(previewUnit).Target == registry.Target_GONE })
}

func TestLifetime_IsVoidForAnotherSet(t *testing.T) {
	for why, change := range map[string]func(*rig){
		"db.service was not applied with --as": func(r *rig) {
			r.stored("pr", "db.service", plainText)
			r.later(1000 * time.Hour)
		},
		"it was destroyed": func(r *rig) {
			r.drop(registry.SetKey("pr"))
			r.released(plainText + asPreview)
		},
	} {
		t.Run(why, func(t *testing.T) {
			r := livingPreview(t)
			change(r)
			r.awaitLogged("application pr has no lifetime any more: " + why)
			if l := r.lifetimeOfPreview(); l != nil || r.holds(registry.PurgeKey("pr")) {
				t.Errorf("the lifetime is %+v", l)
			}
		})
	}
}

func TestLifetime_IsSuspendedByARestore(t *testing.T) {
	r := livingPreview(t)
	r.later(60 * time.Hour)
	r.awaitLogged(lifetimeAnnounced)
	r.put(registry.ClusterKey, &registry.Cluster{Id: testCluster, Epoch: 9})
	r.freshView()
	r.later(1000 * time.Hour)
	must(t, r.giveLifetime(r.client, 0))
	// The leader has looked at all lifetimes once it has announced the end of a later one.
	must(t, rpc.Send(r.ctx, r.client, rpc.At(appcalls.LifetimeCall, "qa"), appcalls.LifetimeChange{Length: time.Hour}))
	r.later(time.Hour)
	r.awaitLogged("application qa will be purged")
	record := registry.Lookup[registry.Set](r.freshView(), registry.SetKey("pr"))
	if l := r.lifetimeOfPreview(); l == nil || !l.Suspended || apps.Latest(record) == nil {
		t.Fatalf("the lifetime is %+v, and the set %v", l, record)
	}
	must(t, r.giveLifetime(r.client, time.Hour))
	if l := r.lifetimeOfPreview(); l.Suspended {
		t.Errorf("with a new length it is %+v", l)
	}
}

func TestLifetime_TakesWhatADestroyedSetHasLeft(t *testing.T) {
	r := livingPreview(t)
	r.setSecret("pr-key", "value")
	r.declareData(r.client, "pr", appcalls.Declaration{Secrets: []string{"pr-key"}})
	_, err := api.DestroySetCall.At("pr").Do(r.ctx, r.client, api.None{})
	must(t, err)
	r.drop(registry.UnitKey(previewUnit))
	r.later(60 * time.Hour)
	r.awaitLogged(lifetimeAnnounced)
	r.later(18 * time.Hour)
	r.awaitLogged("application pr is purged; kept: volume pr-imported")
	if r.holds(registry.SecretKey("pr-key")) {
		t.Error("the secret is left")
	}
}
