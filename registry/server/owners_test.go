package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/unit"
)

const (
	mountsData    = "[Container]\nImage=busybox\nVolume=data:/d\n"
	externalData  = mountsData + "[X-Cluster]\nExternalVolume=data\n"
	withStateDir  = "[Service]\nExecStart=/bin/true\nStateDirectory=app\n"
	belongsToShop = "the volume data belongs to the application shop"
)

// wantApply applies a request, and compares its refusal with a part of its text; empty: none.
func (r *rig) wantApply(about string, a api.Apply, refusal string) {
	r.t.Helper()
	_, err := r.client.Apply(r.ctx, a)
	if (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
		r.t.Errorf("%s: got %v, want %q", about, err, refusal)
	}
}

func destroyOf(name unit.Name) api.Apply {
	return api.Apply{Changes: []api.Change{{Name: name, Target: api.TargetGone}}}
}

// Each row meets what the rows above it have left.
func TestAVolumeHasOneOwner(t *testing.T) {
	r := newRig(t)
	r.wantApply("a missing external volume", startedIn("blog", "blog.service", externalData),
		"blog.service:5: the external volume data does not exist")
	r.wantApply("the first set", startedIn("shop", "db.service", mountsData), "")
	r.wantApply("another, before the first has started", startedIn("blog", "blog.service", mountsData), belongsToShop)
	r.put(registry.VolumeKey(machineA, "data"), &registry.Volume{Units: []string{"db.service"}})
	r.declareData(r.client, "shop", appcalls.Declaration{Volumes: []string{"data"}})
	preview := func(set string) api.Apply {
		return startedIn(set, set+"-web.service", externalData+"AppliedAs="+set+"\n")
	}
	for _, row := range []struct {
		about   string
		request api.Apply
		refusal string
	}{
		{"a second unit of the owner", startedIn("shop", "dump.service", mountsData), ""},
		{"another set", startedIn("blog", "blog.service", mountsData), "blog.service:3: " + belongsToShop},
		{"its fix", startedIn("blog", "blog.service", mountsData), "add ExternalVolume=data to [X-Cluster]"},
		{"a cache", startedIn("blog", "blog.service", mountsData+"[X-Cluster]\nData=fresh\n"), belongsToShop},
		{"an instance", startedIn("blog", "blog@1.service", mountsData), belongsToShop},
		{"a .volume file", startedIn("blog", "blog-volume.service", "[Volume]\nVolumeName=data\n"), belongsToShop},
		{"a single unit", startedIn("", "one.service", mountsData), belongsToShop},
		{"as external", startedIn("blog", "blog.service", externalData), ""},
		{"a preview", preview("pr-1"), ""},
		{"a second preview", preview("pr-2"), ""},
		{"the line goes", startedIn("blog", "blog.service", mountsData), belongsToShop},
		{"the owner changes", startedIn("shop", "db.service", mountsData+"Exec=true\n"), ""},
		{"its units go", destroyOf("db.service"), ""},
		{"", destroyOf("dump.service"), ""},
		{"and its data stays", startedIn("wiki", "wiki.service", mountsData), belongsToShop + ", which has left its data"},
		{"the owner returns", startedIn("shop", "db2.service", mountsData), ""},
		{"single units share", startedIn("", "a.service", withStateDir), ""},
		{"with each other", startedIn("", "b.service", withStateDir), ""},
		{"but not with a set", startedIn("wiki", "wiki.service", withStateDir), "/var/lib/app belongs to a.service"},
		{"unless they join it", startedIn("wiki", "wiki.service", withStateDir, "a.service", withStateDir,
			"b.service", withStateDir), ""},
	} {
		r.wantApply(row.about, row.request, row.refusal)
	}
}

func TestSetsThatShareAVolumeAlreadyKeepRunning(t *testing.T) {
	r := newRig(t)
	r.wantApply("the first set", startedIn("shop", "db.service", mountsData), "")
	r.wantApply("the second", startedIn("blog", "blog.service", "[Container]\nImage=busybox\n"), "")
	stored := r.unit("blog.service")
	stored.File = string(unit.HashOf([]byte(mountsData)))
	stored.History[0].File = stored.File
	r.put(registry.UnitKey("blog.service"), stored)
	r.put(registry.VolumeKey(machineA, "data"), &registry.Volume{Units: []string{"blog.service", "db.service"}})
	problems := func() string {
		list, err := r.client.DataProblems(r.ctx, "")
		must(t, err)
		return fmt.Sprint(list.Copies)
	}
	if got := problems(); !strings.Contains(got, "also used by blog.service") || !strings.Contains(got, "ExternalVolume=data") {
		t.Errorf("the problems are %s", got)
	}
	r.wantApply("without a proven owner", startedIn("blog", "blog.service", mountsData+"Exec=one\n"), "")
	r.declareData(r.client, "shop", appcalls.Declaration{Volumes: []string{"data"}})
	one := func(c api.Change) api.Apply { return api.Apply{Changes: []api.Change{c}} }
	r.wantApply("a restart", one(api.Change{Name: "blog.service", Restart: true}), "")
	r.wantApply("the next text", startedIn("blog", "blog.service", mountsData+"Exec=two\n"), belongsToShop)
	r.wantApply("a rollback", one(api.Change{Name: "blog.service", Version: 1}), "")
	r.wantApply("the line", startedIn("blog", "blog.service", externalData), "")
	if got := problems(); got != "[]" {
		t.Errorf("with the line, the problems are %s", got)
	}
}

func TestAUnitThatARestoreHasLostIsAdoptedWithItsVolume(t *testing.T) {
	r := newRig(t)
	r.applyTo("shop", "db.service", mountsData)
	r.wantApply("a new unit", startedIn("", "dump.service", mountsData), belongsToShop)
	running := &registry.Observed{Active: "active", Unclaimed: true, File: string(unit.HashOf([]byte(mountsData)))}
	r.put(registry.ObservedKey(machineA, "dump.service"), running)
	r.wantApply("one that runs", startedIn("", "dump.service", mountsData), "")
}

func TestDeployerEndsNoProtectionOfAnExternalVolume(t *testing.T) {
	r := newPolicyRig(t)
	r.setValues(r.client, "", "backup=1", "offsite=1")
	r.mustApplyAll(startedIn("wiki", "wiki.service", keeping("data:/e\nVolume=wal", adminsKeys+" DataMax=1G")))
	r.put(registry.VolumeKey(machineA, "data"), &registry.Volume{Units: []string{"wiki.service"}})
	r.put(registry.VolumeKey(machineA, "wal"), &registry.Volume{Units: []string{"wiki.service"}})
	r.declareData(r.client, "wiki", appcalls.Declaration{Volumes: []string{"data", "wal"}})
	r.mustAllow(appcalls.Policy{
		ExternalVolumes: []string{"data"}, BackupSecrets: []string{"backup", "offsite"}, MayUnprotect: true,
	})
	mounts := func(keys string) api.Apply {
		return shopRuns("shop-a.service", keeping("data", "ExternalVolume=data "+keys))
	}
	byFile := func(keys string) api.Apply {
		const file = "[Volume]\nVolumeName=data\n[X-Cluster]\nExternalVolume=data\n"
		return shopRuns("shop-data-volume.service", file, "shop-a.service", keeping("shop-data.volume", keys))
	}
	elsewhere := mounts("Backup=daily BackupSecret=offsite")
	r.expect("a mount", r.tries(r.ci, mounts("")), "0")
	r.expect("through a .volume file", r.tries(r.ci, byFile("")), "0")
	r.expect("the owner's repository", r.tries(r.ci, mounts("Backup=daily")), "0")
	r.expect("a volume of its own, too",
		r.tries(r.ci, shopRuns("shop-a.service", keeping("data:/e\nVolume=shop-own", "ExternalVolume=data"))), "0")
	r.expect("Data=fresh", r.tries(r.ci, byFile("Data=fresh")), "5 may not weaken the Backup=")
	r.expect("another repository", r.tries(r.ci, elsewhere), "5 may not weaken the BackupSecret=")
	r.mustApplyAll(elsewhere)
	r.expect("what an operator has applied", r.tries(r.ci, shopRuns("shop-b.service", confinedBase)), "0")
	r.expect("its removal", r.tries(r.ci, shopRuns("shop-a.service", "")), "0")
}

func TestDeployerRestartsNoOwnerOfAnExternalVolume(t *testing.T) {
	r := newPolicyRig(t)
	r.setValues(r.client, "", "backup=1")
	r.mustApplyAll(startedIn("wiki", "wiki.service", keeping("data", "")))
	r.put(registry.VolumeKey(machineA, "data"), &registry.Volume{Units: []string{"wiki.service"}})
	r.mustAllow(appcalls.Policy{ExternalVolumes: []string{"data"}, BackupSecrets: []string{"backup"}})
	mounts := shopRuns("shop-a.service", keeping("data", "ExternalVolume=data"))
	r.expect("a mount", r.tries(r.ci, mounts), "0")
	backsUp := shopRuns("shop-a.service", keeping("data:/e\nVolume=shop-own", "ExternalVolume=data Backup=daily"))
	r.expect("Backup=", r.tries(r.ci, backsUp), "5 would also cover an external volume")
	r.expect("in another unit", r.tries(r.ci, shopRuns("shop-b.service", keeping("shop-own", "Backup=daily"))), "0")
}
