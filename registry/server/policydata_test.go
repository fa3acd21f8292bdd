package server

import (
	"strings"
	"sync"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/unit"
)

const adminsKeys = "Copies=3 MaxLoss=30s Backup=daily BackupKeep=daily=7"

// keeping is a container with a volume, and with keys of [X-Cluster] that blanks separate.
func keeping(volume, keys string) string {
	return confinedBase + "Volume=" + volume + ":/d\n[X-Cluster]\n" + strings.ReplaceAll(keys, " ", "\n") + "\n"
}

// protectedRig has a first release without the admin's keys, and then shop-db with them.
func protectedRig(t *testing.T) policyRig {
	r := newPolicyRig(t)
	r.setValues(r.client, "", "backup=1", "offsite=1")
	must(t, r.beginRelease(r.ci, releaseOf("shop-db.service", keeping("shop-pg", ""))))
	r.editRelease(func(first *registry.Release) { first.Phase = registry.ReleasePhase_RELEASE_GOOD })
	r.applyTo("shop", "shop-db.service", keeping("shop-pg", ""))
	r.applyTo("shop", "shop-db.service", keeping("shop-pg", adminsKeys))
	r.editRecord("shop-db.service", func(u *registry.Unit) { u.Rollout = nil }) // it has settled
	return r
}

func TestPolicy_NoPathEndsProtection(t *testing.T) {
	r := protectedRig(t)
	r.agreesTo("shop-pg,shop-new") // so that a rollback keeps nothing
	edited := func(old, next string) api.Apply {
		return shopRuns("shop-db.service", keeping("shop-pg", strings.Replace(adminsKeys, old, next, 1)))
	}
	handedTo := func(edit func(*api.Change)) api.Apply {
		a := shopRuns("shop-other.service", keeping("shop-pg", adminsKeys), "shop-db.service", keeping("shop-pg", ""))
		edit(&a.Changes[0])
		return a
	}
	const ends = "5 may not end the backups of shop-pg"
	changes := []struct {
		about   string
		request api.Apply
		want    string
	}{
		{"the keys are left out", edited(adminsKeys, ""), ends},
		{"a drop-in resets them", edited("daily=7", "daily=7 Backup= BackupKeep="), ends},
		{"fewer copies", edited("Copies=3", "Copies=2"), "5 fewer copies"},
		{"more loss", edited("30s", "1h"), "5 lose more writes"},
		{"the default loss", edited("MaxLoss=30s", ""), "5 lose more writes"},
		{"rarer backups", edited("Backup=daily", "Backup=yearly"), "5 drop times"},
		{"fewer are kept", edited("daily=7", "daily=1"), "5 delete backups"},
		{"other ones are kept", edited("daily=7", "monthly=12"), "5 delete backups"},
		{"another repository", edited("daily=7", "daily=7 BackupSecret=offsite"), "5 another repository"},
		{"the same by an added unit", shopRuns("shop-a.service", keeping("shop-pg", "Backup=daily BackupSecret=offsite")), "5 another repository"},
		{"destroy", shopRuns("shop-db.service", ""), ends},
		{"unload", onlyChange(api.Change{Name: "shop-db.service", Target: api.TargetInactive}), ends},
		{"rollback", onlyChange(api.Change{Name: "shop-db.service", Version: 1}), ends},
		{"a renamed unit", shopRuns("shop-db.service", "", "shop-pg.service", keeping("shop-pg", "")), ends},
		{"a renamed volume", shopRuns("shop-db.service", keeping("shop-new", adminsKeys)), ends},
		{"into its other set", intoSet("shop-staging", "shop-db.service", confinedBase), ends},
		{"to a unit that is not loaded", handedTo(func(c *api.Change) { c.Target = "" }), ends},
		{"to a one-off unit", handedTo(func(c *api.Change) { c.OneOff = true }), ends},
	}
	releases := map[string]api.ReleaseRequest{
		"apply":          releaseOf("shop-db.service", keeping("shop-pg", "")),
		"prune":          releaseOf("shop-web.service", confinedBase),
		"rollback --set": {BackTo: 1},
	}
	for _, tt := range changes {
		r.expect(tt.about+", without a grant", r.applies(r.ci, tt.request), "5")
	}
	r.mustAllow(appcalls.Policy{Copies: 3, BackupSecrets: []string{"backup", "offsite"}})
	for _, tt := range changes {
		r.expect(tt.about, r.applies(r.ci, tt.request), tt.want)
	}
	r.expect("destroy --set", answered(nil, errOf(api.DestroySetCall.At("shop").Do(r.ctx, r.ci, api.None{}))), ends)
	for about, request := range releases { // the refused destruction has left the history
		r.expect(about, answered(nil, r.beginRelease(r.ci, request)), ends)
		r.expect(about+", by an operator", r.plans(r.client, request), "0 backups of shop-pg end")
	}
	r.mustAllow(appcalls.Policy{MayUnprotect: true})
	for _, tt := range changes {
		want := "0"
		if tt.about == "the default loss" {
			want = "2 add MaxLoss="
		}
		r.expect(tt.about+", when it may", r.tries(r.ci, tt.request), want)
	}
	r.expect("the deployer is told", r.plans(r.ci, releases["apply"]), "0 backups of shop-pg end")
	r.expect("also of copies", r.plans(r.ci, releases["apply"]), "0 shop-pg keeps no standby")
}

func TestPolicy_UnchangedKeysBlockNothing(t *testing.T) {
	r := protectedRig(t)
	same := keeping("shop-pg", adminsKeys)
	r.setValues(r.client, "", "backup=2")
	for _, tt := range []struct {
		about   string
		request api.Apply
	}{
		{"a rollback past a new password", onlyChange(api.Change{Name: "shop-db.service", Version: 2})},
		{"a new image", shopRuns("shop-db.service", strings.Replace(same, "busybox", "busybox:2", 1))},
		{"its rollback", onlyChange(api.Change{Name: "shop-db.service", Version: 2})},
		{"stop", onlyChange(api.Change{Name: "shop-db.service", Target: api.TargetLoaded})},
		{"a renamed unit", shopRuns("shop-db.service", "", "shop-pg.service", same)},
	} {
		r.expect(tt.about, r.applies(r.ci, tt.request), "0")
		if got := r.unit("shop-db.service").Secrets["backup"]; got != 2 {
			t.Errorf("%s: the backups use revision %d of their secret", tt.about, got)
		}
	}
}

func TestPolicy_DataKeysNeedGrants(t *testing.T) {
	r := protectedRig(t)
	try := func(keys string) string {
		return r.tries(r.ci, shopRuns("shop-new.service", keeping("shop-new", keys)))
	}
	r.expect("another volume has them", try("Copies=3"), "5 shop-new.service:6: the application shop has no grant for Copies=3")
	r.expect("backups", try("Backup=daily"), "5 grant --set shop --backup backup")
	r.expect("a secret that is not set", r.allow(appcalls.Policy{Copies: 2, BackupSecrets: []string{"backup", "later"}}), "0 later is not set yet")
	r.sets(r.ci, "shop", "shop-own", "RESTIC_REPOSITORY=/srv")
	for keys, want := range map[string]string{
		"Copies=2 MaxLoss=30s Backup=hourly BackupKeep=daily=1": "0",
		"Backup=daily BackupSecret=later":                       "0",
		"Copies=3":                                              "5 --copies 3",
		"Backup=daily BackupSecret=offsite":                     "5 --backup offsite",
		"Backup=daily BackupSecret=shop-own":                    "5 --backup shop-own",
		"Backup=daily [Container] Secret=backup":                "5 may not read",
		"DataMax=1G":                                            "5 may not add or change DataMax=",
		"DataFree=1G":                                           "5 may not add or change DataFree=",
	} {
		r.expect(keys, try(keys), want)
	}
}

func TestPolicy_VolumeFilesAndInstances(t *testing.T) {
	r := newPolicyRig(t)
	const file = "[Volume]\n[X-Cluster]\nBackup=daily\n"
	part := keeping("shop-part-%i", "Copies=2 MaxLoss=1min")
	r.mustApplyAll(intoSet("shop", "shop-data-volume.service", file, "shop-idle.service", keeping("shop-idle", "Backup=daily")),
		shopRuns("shop-db.service", keeping("shop-data.volume", ""), "shop-part@.service", part, "shop-part@1.service", part, "shop-log.service", keeping("shop-log", "DataMax=1G")))
	for _, tt := range []struct {
		about   string
		request api.Apply
		want    string
	}{
		{"the file loses its key", shopRuns("shop-data-volume.service", "[Volume]\n"), "5 backups of systemd-shop-data"},
		{"the file names another volume", shopRuns("shop-data-volume.service", file+"[Volume]\nVolumeName=shop-x\n"), "5 backups of systemd-shop-data"},
		{"the container goes around the file", shopRuns("shop-db.service", keeping("systemd-shop-data", "")), "5 backups of systemd-shop-data"},
		{"a first BackupKeep=", shopRuns("shop-data-volume.service", file+"BackupKeep=daily=1\n"), "5 delete backups"},
		{"the file gets a label", shopRuns("shop-data-volume.service", file+"[Volume]\nLabel=a=b\n"), "0"},
		{"an unloaded unit loses its key", intoSet("shop", "shop-idle.service", keeping("shop-idle", "")), "5 backups of shop-idle"},
		{"scaling down", shopRuns("shop-part@1.service", ""), "5 fewer copies of shop-part-1"},
		{"scaling up", onlyChange(api.Change{Name: "shop-part@2.service", Target: api.TargetLaunched}), "0"},
		{"only the template loses its key", shopRuns("shop-part@.service", keeping("shop-part-%i", "")), "5 fewer copies of shop-part-1"},
		{"a limit stays", shopRuns("shop-log.service", keeping("shop-log", "DataMax=1G MayExit=yes")), "0"},
	} {
		r.expect(tt.about, r.tries(r.ci, tt.request), tt.want)
	}
	r.mustAllow(appcalls.Policy{MayUnprotect: true})
	r.expect("a limit protects others", r.tries(r.ci, shopRuns("shop-log.service", keeping("shop-log", ""))), "5 lift the size limit")
}

func TestPolicy_OneOfTwoProtectorsStays(t *testing.T) {
	r := protectedRig(t)
	text, names := keeping("shop-pg", adminsKeys), []unit.Name{"shop-db.service", "shop-twin.service"}
	r.applyTo("shop", names[1], text)
	must(t, r.beginRelease(r.ci, releaseOf(names[1], text)))
	r.expect("a release is about to remove the other", r.applies(r.ci, shopRuns(string(names[1]), "")), "1 under way")
	r.editRelease(func(last *registry.Release) { last.Phase = registry.ReleasePhase_RELEASE_SUPERSEDED })
	var both sync.WaitGroup
	for _, name := range names {
		both.Go(func() { r.applies(r.ci, shopRuns(string(name), "")) })
	}
	both.Wait()
	if a, b := r.unit(names[0]).Target, r.unit(names[1]).Target; a == b {
		t.Errorf("of two concurrent destructions exactly one must pass; both units are %v", a)
	}
}
