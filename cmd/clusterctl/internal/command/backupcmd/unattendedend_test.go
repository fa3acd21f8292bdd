package backupcmd

import (
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/keptbackup"
)

func TestOnlyBackupsInTheDefaultPlaceEnd(t *testing.T) {
	p := clientOfCluster(t, 0, io.Discard)
	home := t.TempDir()
	p.Getenv = func(name string) string { return map[string]string{"HOME": home}[name] }
	chosen := filepath.Join(home, "chosen")
	for _, parent := range []string{chosen, keptbackup.DefaultDir(p.Getenv)} {
		must(t, SaveBelow(t.Context(), p, parent, nil))
	}
	late := time.Now().Add(keptbackup.Lifetime + time.Hour)
	if keptbackup.List(chosen)[0].HasEnded("c1", late) {
		t.Error("a backup ends in the directory that the user has chosen")
	}
	b := keptbackup.List(keptbackup.DefaultDir(p.Getenv))[0]
	if b.HasEnded("c1", time.Now()) || b.HasEnded("c2", late) || !b.HasEnded("c1", late) {
		t.Errorf("got %+v", b)
	}
	must(t, b.Delete())
	if _, err := os.Stat(b.Dir); !os.IsNotExist(err) {
		t.Errorf("after its deletion: %v", err)
	}
}
