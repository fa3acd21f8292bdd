package restic

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyTheKeyOfAnUnfinishedRepositoryIsRemoved(t *testing.T) {
	for other, stays := range map[string]bool{"config-tmp-1": false, "config": true, "data/00/pack": true, "snapshots/one": true, "index/one": true} {
		dir := t.TempDir()
		const key = "keys/0dcf02a06de054afb5af5bad2c89049a8be92cb5ffca76a501f9cd98baf9b83d"
		for _, name := range []string{key, other} {
			file := filepath.Join(dir, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, nil, 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		if err := removeOrphanedKeys(dir); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(filepath.Join(dir, key)); (err == nil) != stays {
			t.Errorf("beside %s: %v; want the key to stay: %t", other, err, stays)
		}
	}
}
