package restore

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/member"
	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/backup"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/registry/store/storetest"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// peer is a machine with the keys of a backup.
type peer struct {
	*identity.Certificates
	etcd etcd.MemberConfig
}

func restoredPeer(t *testing.T, saved backup.Cluster, digit string) peer {
	c := config.Defaults()
	c.DataDir = t.TempDir()
	c.PeerPort = storetest.FreePort()
	id := &identity.Identity{Machine: registry.MachineID(strings.Repeat(digit, 32)), Address: "127.0.0.1"}
	must(t, Restore(t.Context(), c, id, saved))
	self, err := identity.Open(c.DataDir, id)
	must(t, err)
	return peer{&identity.Certificates{Self: self}, member.EtcdConfig(c, id)}
}

// start runs the machine's member, with the files that it has.
func (p peer) start(t *testing.T) *etcd.Member {
	p.etcd.Log = slog.New(slog.DiscardHandler)
	p.etcd.CAFile = p.Self.PKI.File(identity.PeerTrustFile)
	m, err := etcd.StartMember(t.Context(), p.etcd)
	must(t, err)
	var following sync.WaitGroup
	following.Go(func() { m.FollowMinVersion(t.Context(), p.Self.KeyPrefix, p.Self.RaiseMinVersion) })
	t.Cleanup(func() {
		must(t, m.Stop(context.Background()))
		following.Wait()
	})
	return m
}

func waitUntil(t *testing.T, what string, holds func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for !holds() {
		if !backoff.Sleep(ctx, 20*time.Millisecond) {
			t.Fatalf("waited 30s until %s", what)
		}
	}
}

func TestMemberSavesTheMinVersion(t *testing.T) {
	t.Parallel()
	p := restoredPeer(t, backupOf(t), "a")
	must(t, p.PreparePeer(time.Now()))
	m := p.start(t)
	waitUntil(t, "the member is ready", m.IsReady)
	minVersion := registry.Encode(&registry.MinVersion{Release: uint32(version.Current)})
	rise := []registry.Op{{Key: registry.MinVersionKey, Value: minVersion}}
	must(t, commitAll(t.Context(), etcd.NewStore(m.Connection(), etcd.DefaultPrefix), rise))
	waitUntil(t, "it has saved the floor", func() bool {
		id, err := identity.Read(p.Self.DataDir)
		return err == nil && id.MinVersion == version.Current
	})
}

func TestMemberDoesNotStartBelowItsMinVersion(t *testing.T) {
	t.Parallel()
	saved := backupOf(t)
	later := registry.Encode(&registry.MinVersion{Release: uint32(version.Current) + 1})
	saved.Records = append([]registry.Record{{Key: registry.MinVersionKey, Value: later}}, saved.Records...)
	p := restoredPeer(t, saved, "a")
	if err := p.PreparePeer(time.Now()); !strings.Contains(fmt.Sprint(err), "below the cluster's minimum version") {
		t.Errorf("got %v", err)
	}
	must(t, p.Self.KeepMinVersion(0)) // an older backup was restored elsewhere
	must(t, p.PreparePeer(time.Now()))
}

func TestAProgramBelowTheMinVersionNeitherRestoresNorRecovers(t *testing.T) {
	needs.Root(t)
	t.Parallel()
	for lowest, wantRefusal := range map[version.Number]bool{version.Current: false, version.Current + 1: true} {
		check := func(verb string, err error) {
			isRefused := strings.Contains(fmt.Sprint(err), "below the cluster's minimum version")
			if isRefused != wantRefusal || err != nil && !isRefused {
				t.Errorf("%s under the floor %v: %v", verb, lowest, err)
			}
		}
		saved := storedBackup(t, "0a82093c.backup")
		at, _ := find(saved, registry.MinVersionKey)
		record := registry.Record{Key: registry.MinVersionKey,
			Value: registry.Encode(&registry.MinVersion{Release: uint32(lowest)})}
		saved.Records = slices.Insert(saved.Records, at, record)
		key, err := age.GenerateHybridIdentity()
		must(t, err)
		var plain, sealed bytes.Buffer
		must(t, backup.Write(&plain, saved.Keys, saved.Header, slices.Values(saved.Records)))
		_, err = backup.Seal(&sealed, &plain, key.Recipient())
		must(t, err)
		request := Request{File: filepath.Join(t.TempDir(), "cluster.backup")}
		must(t, os.WriteFile(request.File, sealed.Bytes(), 0o600))
		check("restore", request.Open(t.Context(), []age.Identity{key}))

		c := config.Defaults()
		c.DataDir = restoredPeer(t, saved, "a").Self.DataDir
		c.RunDir = t.TempDir()
		_, err = recoverable(t.Context(), c)
		check("recover", err)
	}
}
