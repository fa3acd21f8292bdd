package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/restore"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/store/backup"
	"github.com/clusterd/clusterd/registry/store/etcd"
)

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

// sealedFiles writes a backup, the key that opens it, and that key's passphrase.
func sealedFiles(t *testing.T, saved backup.Cluster) {
	t.Helper()
	key, err := age.GenerateHybridIdentity()
	must(t, err)
	locker, err := age.NewScryptRecipient("correct horse")
	must(t, err)
	locker.SetWorkFactor(4) // an ssh key has no such setting, and takes seconds
	var private bytes.Buffer
	w, err := age.Encrypt(&private, locker)
	must(t, err)
	_, err = fmt.Fprintln(w, key)
	must(t, errors.Join(err, w.Close()))
	var plain, sealed bytes.Buffer
	must(t, backup.Write(&plain, saved.Keys, saved.Header, slices.Values(saved.Records)))
	_, err = backup.Seal(&sealed, &plain, key.Recipient())
	must(t, err)
	for name, content := range map[string][]byte{
		"backup": sealed.Bytes(), "half": sealed.Bytes()[:sealed.Len()/2], "key": private.Bytes(), "phrase": []byte("correct horse\r\n"), "wrong": []byte("horse"),
	} {
		must(t, os.WriteFile(name, content, 0o600))
	}
}

func nothingIn(t *testing.T, dir, after string) {
	t.Helper()
	if left, err := filepath.Glob(filepath.Join(dir, "*")); err != nil || len(left) > 0 {
		t.Errorf("%s: %v is left, %v", after, left, err)
	}
}

func TestCheckRestoresIntoAScratchDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	sealedFiles(t, backupOf(t, 450_000, 450_000, 450_000, 450_000))
	scratch := t.TempDir()
	t.Setenv("TMPDIR", scratch)
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"--key key --passphrase-file phrase backup", 0, "The backup can be restored: cluster test"},
		{"--key key --passphrase-file phrase half", 1, "check backup half: "},
		{"--key key --passphrase-file phrase /dev/zero", 1, "not a backup"},
		{"--key key --passphrase-file wrong backup", 2, "--key=key: the passphrase doesn't match the key"},
		{"--passphrase-file phrase backup", 1, "doesn't decrypt it"},
	} {
		var out strings.Builder
		if code := run(strings.Fields("restore --check "+c.args), &out, &out); code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: exit %d, want %d and %q in: %s", c.args, code, c.code, c.want, &out)
		}
		nothingIn(t, scratch, c.args)
	}

	// This one decrypts and parses; only a real restore finds out that etcd refuses it.
	if err := restore.Check(t.Context(), backupOf(t, 2<<20), io.Discard, io.Discard); !errors.Is(err, registry.ErrInvalid) {
		t.Errorf("a record that no etcd takes: %v", err)
	}
	nothingIn(t, scratch, "a failure")
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	if err := restore.Check(interrupted, backupOf(t), io.Discard, io.Discard); !errors.Is(err, context.Canceled) {
		t.Errorf("interrupted: %v", err)
	}
	nothingIn(t, scratch, "an interrupt")
}
