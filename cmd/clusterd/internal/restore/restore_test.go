package restore

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/member"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/secret"
	"github.com/clusterd/clusterd/registry/store/backup"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/registry/store/storetest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// backupOf is the backup of a cluster with a stored file of each size.
func backupOf(t *testing.T, sizes ...int) backup.Cluster {
	t.Helper()
	ca, err := pki.NewAuthority("test", "cluster", time.Now())
	must(t, err)
	key, err := ca.KeyPEM()
	must(t, err)
	c := backup.Cluster{Keys: backup.Keys{CA: ca.CertificatePEM(), CAKey: key, PeerCA: ca.CertificatePEM(), PeerCAKey: key, KeyPrefix: etcd.DefaultPrefix}}
	c.ID, c.Records = "test", []registry.Record{{Key: registry.ClusterKey, Value: registry.Encode(&registry.Cluster{Id: "test"})}}
	for i, size := range sizes {
		value := make([]byte, size)
		rand.Read(value)
		c.Records = append(c.Records, registry.Record{Key: fmt.Sprintf("%s%06d", registry.FilesPrefix, i), Value: value})
	}
	return c
}

// restored restores a backup with the smallest quota, and returns the records that a member
// then finds in that data directory.
func restored(t *testing.T, saved backup.Cluster) map[string][]byte {
	t.Helper()
	c := config.Defaults()
	c.DataDir, c.PeerPort, c.EtcdQuotaMiB = t.TempDir(), storetest.FreePort(), 16
	id := &identity.Identity{Machine: "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", Address: "127.0.0.1"}
	must(t, Restore(t.Context(), c, id, saved))
	records := map[string][]byte{}
	c.EtcdQuotaMiB += roomMiB(saved)
	must(t, withMember(t.Context(), member.EtcdConfig(c, id), id.KeyPrefix, func(store *etcd.Store) error {
		found, err := store.Range(t.Context(), registry.Everything())
		for _, rec := range found.Records {
			records[rec.Key] = rec.Value
		}
		return err
	}))
	return records
}

func TestRestoreRecordsOfAnySize(t *testing.T) {
	saved := backupOf(t, slices.Concat(slices.Repeat([]int{14_000}, 300), slices.Repeat([]int{450_000}, 40), []int{1 << 20, 1 << 20, 1})...)
	got := restored(t, saved)
	for _, rec := range saved.Records[1:] {
		if !bytes.Equal(got[rec.Key], rec.Value) {
			t.Errorf("%s has %d bytes, and had %d", rec.Key, len(got[rec.Key]), len(rec.Value))
		}
	}
	var said strings.Builder
	if NoteQuota(&said, config.Config{EtcdQuotaMiB: 16}, saved); !strings.Contains(said.String(), "EtcdQuotaMiB=16 is too little") {
		t.Errorf("of the quota it says %q", &said)
	}
}

// storedBackup decrypts a file in ../../testdata.
func storedBackup(t *testing.T, name string) backup.Cluster {
	t.Helper()
	keyText, err := os.ReadFile("../../testdata/backup.key")
	must(t, err)
	keys, err := backup.ParseKey(keyText, nil)
	must(t, err)
	file, err := os.ReadFile("../../testdata/" + name)
	must(t, err)
	saved, err := backup.Open(bytes.NewReader(file), keys...)
	must(t, err)
	return saved
}

// boxOf returns the box that opens the secrets in a backup.
func boxOf(t *testing.T, saved backup.Cluster) *secret.Box {
	t.Helper()
	ca, err := pki.ParseAuthority(saved.Keys.CA, saved.Keys.CAKey)
	must(t, err)
	key, err := ca.Derive(secret.Purpose, secret.KeySize)
	must(t, err)
	box, err := secret.NewBox(key)
	must(t, err)
	return box
}

// TestBackupOfAReleaseRestoresWhole: see ../../testdata/README.md.
func TestBackupOfAReleaseRestoresWhole(t *testing.T) {
	saved := storedBackup(t, "f1e9da58.backup")
	got := restored(t, saved)
	var machine registry.MachineID
	for _, rec := range saved.Records {
		if id, is := strings.CutPrefix(rec.Key, registry.MachinesPrefix); is {
			machine = registry.MachineID(id)
		}
		kind, _, _ := strings.Cut(rec.Key, "/")
		lasting := slices.Contains([]string{"files", "units", "machines", "secrets", "settings", "volumes"}, kind) || strings.HasPrefix(rec.Key, registry.OperatorsPrefix)
		if rec.Key == registry.UnitKey("report.timer") { // it gains its last run, from its machine's report
			var now registry.Unit
			must(t, proto.Unmarshal(got[rec.Key], &now))
			if now.LastTriggerUnixUs == 0 {
				t.Errorf("%s has lost its last run", rec.Key)
			}
			now.LastTriggerUnixUs = 0
			got[rec.Key] = registry.Encode(&now)
		}
		if lasting && !bytes.Equal(got[rec.Key], rec.Value) {
			t.Errorf("%s is not as it was", rec.Key)
		}
	}
	read := func(key string, into proto.Message) {
		t.Helper()
		must(t, proto.Unmarshal(got[key], into))
	}
	var notes, timer registry.Unit
	var volume registry.Volume
	var ada, bob registry.Operator
	var settings registry.Settings
	var sealed registry.Sealed
	read(registry.UnitKey("notes.service"), &notes)
	read(registry.UnitKey("report.timer"), &timer)
	read(registry.VolumeKey(machine, "notes"), &volume)
	read(registry.OperatorKey("ada"), &ada)
	read(registry.OperatorKey("bob"), &bob)
	read(registry.SettingsKey(machine), &settings)
	read(registry.SealedKey("password", notes.Secrets["password"]), &sealed)
	password, err := boxOf(t, saved).Open("password", notes.Secrets["password"], sealed.Text)
	must(t, err)
	var versions []string
	for _, v := range notes.History {
		versions = append(versions, v.Why)
	}
	is := fmt.Sprintf("notes: version %d of %q, password %s, volume of %v; timer: %s; ada: %s; bob revoked: %t; machine: %v",
		notes.Number, versions, password, volume.Units, timer.Target, ada.Certificates[0].Role, bob.RevokedUnixMs != 0, settings.Metadata)
	const want = `notes: version 3 of ["secret password changed" "second version" "first version"], password second, volume of [notes.service]; timer: LAUNCHED; ada: viewer; bob revoked: true; machine: map[rack:7]`
	if is != want {
		t.Errorf("got  %s\nwant %s", is, want)
	}
}

// A surviving control machine knows its lost peers by their etcd IDs. It must not take the
// restored member for one of them, even on the same machine at the same address.
func TestRestoredMemberIsNotTheFounder(t *testing.T) {
	c := config.Defaults()
	c.DataDir, c.PeerPort = t.TempDir(), storetest.FreePort()
	id := &identity.Identity{Machine: "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", Address: "127.0.0.1"}
	memberID := func() uint64 {
		config := member.EtcdConfig(c, id)
		config.Log = slog.New(slog.DiscardHandler)
		m, err := etcd.StartMember(t.Context(), config)
		must(t, err)
		<-m.Ready()
		defer func() { must(t, m.Stop(t.Context())) }()
		return m.ID()
	}
	must(t, Restore(t.Context(), c, id, backupOf(t)))
	restored := memberID()
	must(t, os.RemoveAll(c.EtcdDir()))
	if founder := memberID(); founder == restored {
		t.Errorf("the founder and the restored member both have the ID %x", founder)
	}
}

func TestARemovedMachineCannotRestore(t *testing.T) {
	c, saved := config.Defaults(), backupOf(t)
	c.DataDir, c.PeerPort = t.TempDir(), storetest.FreePort()
	id := &identity.Identity{Machine: "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", Address: "127.0.0.1"}
	saved.Records = append(saved.Records, registry.Record{Key: registry.RemovedKey(id.Machine), Value: registry.Encode(&registry.Removed{})})
	if err := Restore(t.Context(), c, id, saved); err == nil || !strings.Contains(err.Error(), "was removed") {
		t.Errorf("got %v", err)
	}
}
