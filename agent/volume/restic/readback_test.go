package restic

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

//test:slow it runs the real restic
func TestRepositoryWithADamagedDirectoryFailsTheReadBack(t *testing.T) {
	r, dir := newRealRepository(t)
	r.Urgent = true
	source := t.TempDir()
	inner := source + "/v/inner"
	succeeds(t, errors.Join(os.MkdirAll(inner, 0o700), syscall.Mkfifo(inner+"/fifo", 0o600), os.Symlink("none", inner+"/\xff")))
	_, err := r.BackupAndReadBack(t.Context(), source, "v", Labels{})
	succeeds(t, err)
	pack := filesLike(dir + "/data/*/*")[0] // the only one; it begins with the innermost directory
	content, err := os.ReadFile(pack)
	succeeds(t, err)
	content[20]++
	succeeds(t, errors.Join(os.Remove(pack), os.WriteFile(pack, content, 0o600)))
	if _, err := r.BackupAndReadBack(t.Context(), source, "v", Labels{}); !strings.Contains(fmt.Sprint(err), "repository is damaged") {
		t.Errorf("with damage in %s, got %v", filepath.Base(pack), err)
	}
}
