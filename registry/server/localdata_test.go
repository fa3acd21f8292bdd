package server

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/server/images"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/imagemount"
)

// storeDeclaresData is a machine that finds VOLUME /data in the image store, and can't read the image lost.
type storeDeclaresData struct{ images.Store }

func (storeDeclaresData) Volumes(_ context.Context, in calls.LocalImageQuery) (api.ImageVolumes, error) {
	switch {
	case strings.Contains(in.Image, "/store"):
		return api.ImageVolumes{Paths: []string{"/data"}}, nil
	case strings.Contains(in.Image, "/lost"):
		return api.ImageVolumes{}, api.NotFound("no such image")
	}
	return api.ImageVolumes{}, nil
}

func newRigWithImages(t *testing.T) *rig {
	r := newRig(t)
	r.server.Images = storeDeclaresData{}
	r.reconfigure()
	facts := map[string]string{registry.FactImages: registry.ImagesAll}
	r.put(registry.MachineKey(machineA), &registry.Machine{Hostname: "alpha", Api: r.tcp, Facts: facts})
	return r
}

const (
	withStore   = "[Container]\nImage=store\n"
	withStandby = "[X-Cluster]\nCopies=2\nMaxLoss=1min\n"
	storeVolume = "image-volume.db..data"
)

// wantOutcome expects an error with a text, or none if that is empty.
func wantOutcome(t *testing.T, name string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("%s: got %v, want %q", name, err, want)
	}
}

func TestLocalDataBesideReplicatedVolumesIsRefused(t *testing.T) {
	const store = withStore + "Volume=pgdata:/d\n"
	const bind = withPgdata + "Volume=/srv/a:/a\n"
	const plain = "[Service]\nExecStart=nsrun run -v pgdata:/d store\n"
	for _, tt := range []struct{ name, text, want string }{
		{"a host path", bind + withStandby, "write Volume=db-a:/a instead"},
		{"both exemptions are named", bind + withStandby, "Data=fresh /srv/a to [X-Cluster]; if it is a network share, add Data=shared /srv/a"},
		{"a cache", bind + withStandby + "Data=fresh /srv/a\n", ""},
		{"a share", bind + withStandby + "Data=shared /srv/a\n", ""},
		{"without a standby", bind, ""},
		{"a VOLUME", store + withStandby, "add Volume=" + storeVolume + ":/data; if it holds no data, add Tmpfs=/data"},
		{"with backups", store + "[X-Cluster]\nBackup=daily\n", "VOLUME /data, which its backups lack"},
		{"in a command", plain + withStandby, "add --volume=" + storeVolume + ":/data"},
		{"with that line", store + "Volume=" + storeVolume + ":/data\n" + withStandby, ""},
		{"with a tmpfs", store + "Tmpfs=/data\n" + withStandby, ""},
		{"emptied at each start", store + "Volume=/data\n" + withStandby, ""},
	} {
		_, err := newRigWithImages(t).submit(tt.text, api.TargetInactive, "db.service")
		wantOutcome(t, tt.name, err, tt.want)
	}
}

func TestAUnitThatGetsAStandbyFromAnotherIsJudged(t *testing.T) {
	r := newRigWithImages(t)
	r.applyTo("shop", "db.service", withPgdata)
	r.applyTo("shop", "web.service", "[Unit]\nRequires=db.service\n[Service]\nExecStart=/bin/true\nStateDirectory=web\n")
	_, err := r.client.Apply(r.ctx, intoSet("shop", "db.service", withPgdata+withStandby))
	wantOutcome(t, "the second unit", err, "web.service: it writes to /var/lib/web")
	wantOutcome(t, "its fix", err, "add Copies=1")
}

func TestStoredUnitWithLocalDataRunsAndIsReported(t *testing.T) {
	const text = withStore + "Volume=pgdata:/d\nVolume=/srv/a:/a\n" + withStandby
	r := newRigWithImages(t)
	r.applyTo("shop", "db.service", withPgdata+withStandby)
	hash := unit.HashOf([]byte(text))
	_, err := r.store.Commit(r.ctx, nil, []registry.Op{{Key: registry.FileKey(hash), Value: []byte(text)}})
	must(t, err)
	stored := r.unit("db.service")
	stored.File = string(hash)
	r.put(registry.UnitKey("db.service"), stored)
	r.put(registry.VolumeKey(machineA, storeVolume), &registry.Volume{Units: []string{"db.service"}})
	r.heldBy(machineA, "pgdata")
	reported := func() string {
		list, err := api.DataProblemsCall.Do(r.ctx, r.client, api.None{})
		must(t, err)
		return fmt.Sprint(list.Copies)
	}
	for _, want := range []string{"Data=fresh /srv/a", "Volume=" + storeVolume + ":/data"} {
		if got := reported(); !strings.Contains(got, want) {
			t.Errorf("status lacks %s: %s", want, got)
		}
	}
	for _, change := range []api.Change{{Restart: true}, {Target: api.TargetInactive}, {Target: api.TargetLaunched}} {
		change.Name = "db.service"
		if got := r.change(change); strings.HasPrefix(got, "exit") {
			t.Errorf("%+v: %s", change, got)
		}
	}
	_, err = r.client.Apply(r.ctx, intoSet("shop", "db.service", text+"Priority=1\n"))
	wantOutcome(t, "a change", err, "VOLUME /data")
	wantOutcome(t, "all at once", err, "writes to /srv/a")
	r.applyTo("shop", "db.service", text+"Data=fresh /srv/a\n[Container]\nVolume="+storeVolume+":/data\n")
	if got := reported(); strings.Contains(got, "not all of the data") {
		t.Errorf("after the fix, status has %s", got)
	}
}

func TestRenamedUnitDoesNotStartEmpty(t *testing.T) {
	const line = "Volume=" + storeVolume + ":/data"
	covered := imagemount.Add("pg.service", []byte(withStore+withStandby),
		[]imagemount.Mount{imagemount.Of("pg.service", "/data")})
	for _, tt := range []struct{ name, text, want string }{
		{"the same image", withStore, "to keep that data, add " + line},
		{"an image that can't be read", "[Container]\nImage=lost\n", line},
		{"with a mount that clusterctl has added", string(covered), line},
		{"with that line", withStore + line + "\n", ""},
		{"with another volume", withStore + "Volume=new:/data\n", ""},
		{"with Data=fresh", withStore + "[X-Cluster]\nData=fresh\n", ""},
		{"an image without that path", confinedBase, ""},
		{"no container", "[Service]\nExecStart=/bin/true\n", ""},
	} {
		r := newRigWithImages(t)
		r.applyTo("shop", "db.service", withStore)
		r.put(registry.VolumeKey(machineA, storeVolume), &registry.Volume{Units: []string{"db.service"}})
		wantOutcome(t, tt.name, r.beginRelease(r.client, releaseOf("pg.service", tt.text)), tt.want)
	}
}

func TestAddedMountGetsNoDataOfAnotherSet(t *testing.T) {
	text := imagemount.Add("db.service", []byte(withStore+withStandby),
		[]imagemount.Mount{imagemount.Of("db.service", "/data")})
	for owner, want := range map[string]string{"shop": "", "blog": "another application"} {
		r := newRigWithImages(t)
		r.put(registry.VolumeKey(machineA, storeVolume), &registry.Volume{Units: []string{"db.service"}})
		r.put(registry.VolumeOwnerKey(storeVolume), &registry.Owner{Set: owner})
		_, err := r.client.Apply(r.ctx, intoSet("shop", "db.service", string(text)))
		wantOutcome(t, owner, err, want)
	}
}
