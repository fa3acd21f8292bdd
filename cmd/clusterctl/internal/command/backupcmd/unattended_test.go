package backupcmd

import (
	"bytes"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/store/backup"
	"github.com/clusterd/clusterd/registry/store/snapshot"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// clientOfCluster gets backups that lack so many bytes at their end.
func clientOfCluster(t *testing.T, lostBytes int, out io.Writer) *cli.Program {
	var plain bytes.Buffer
	must(t, backup.Write(&plain, backup.Keys{CAKey: []byte("private")}, snapshot.Header{ID: "c1"}, slices.Values([]registry.Record{{Key: "tokens/x"}})))
	client := api.Within("test", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, api.BackupCall.Path) {
			w.Header().Set("Content-Type", api.MediaJSON)
			_, _ = io.WriteString(w, "{}")
			return
		}
		_, _ = w.Write(plain.Bytes()[:plain.Len()-lostBytes])
	}))
	t.Cleanup(func() { client.Close() })
	return cli.NewWithClient(client, nil, out)
}

func checkOpens(t *testing.T, file string, keys ...age.Identity) {
	t.Helper()
	sealed, err := os.ReadFile(file)
	must(t, err)
	if c, err := backup.Open(bytes.NewReader(sealed), keys...); err != nil || string(c.Keys.CAKey) != "private" {
		t.Errorf("%s: %+v, %v", file, c, err)
	}
}

// An upgrade that is repeated, or fails, must keep the backup from before its first try.
func TestEachUnattendedBackupStaysWithItsKey(t *testing.T) {
	var said strings.Builder
	parent := filepath.Join(t.TempDir(), "state", "backups")
	for range 2 {
		must(t, SaveBelow(t.Context(), clientOfCluster(t, 0, &said), parent, nil))
	}
	if SaveBelow(t.Context(), clientOfCluster(t, 3, &said), parent, nil) == nil {
		t.Error("half an answer counts as a backup")
	}
	dirs, _ := filepath.Glob(parent + "/*")
	if len(dirs) != 2 {
		t.Fatalf("got %v, want two backups", dirs)
	}
	for _, dir := range dirs {
		text, err := os.ReadFile(dir + "/backup.key")
		must(t, err)
		keys, err := backup.ParseKey(text, nil)
		must(t, err)
		checkOpens(t, dir+"/cluster.backup", keys...)
		for _, path := range []string{dir, dir + "/backup.key"} {
			if info, err := os.Stat(path); err != nil || info.Mode()&0o077 != 0 {
				t.Errorf("%s is not private: %v", path, err)
			}
		}
		if !strings.Contains(said.String(), dir) {
			t.Errorf("%s is not named in %q", dir, &said)
		}
	}
}

func TestABackupForTheUsersKeyHasNoKeyBesideIt(t *testing.T) {
	//lint:ignore SA1019 ParseRecipients takes this kind of key
	key, err := age.GenerateX25519Identity()
	must(t, err)
	p, parent := clientOfCluster(t, 0, io.Discard), t.TempDir()
	to, err := Recipients(t.Context(), p, []string{key.Recipient().String()})
	must(t, err)
	must(t, SaveBelow(t.Context(), p, parent, to))
	files, _ := filepath.Glob(parent + "/*/*")
	if len(files) != 1 {
		t.Fatalf("got %v, want only the backup", files)
	}
	checkOpens(t, files[0], key)
}
