package restic

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
)

// verifiable is a repository with one backup, which has a large pack of data and a small one of directories.
type verifiable struct {
	*Repository
	dir, id, source string
	data, trees     string
	snapshot        Snapshot
}

func sizeOf(path string) int {
	text, _ := os.ReadFile(path)
	return len(text)
}

func newVerifiable(t *testing.T) (v verifiable) {
	v.Repository, v.dir = newRealRepository(t)
	v.source = t.TempDir()
	data := make([]byte, 300_000)
	rand.Read(data)
	succeeds(t, errors.Join(os.Mkdir(v.source+"/v", 0o700), os.WriteFile(v.source+"/v/file", data, 0o600)))
	var err error
	v.snapshot, err = v.Backup(t.Context(), v.source, "v", Labels{}, "")
	succeeds(t, err)
	v.id, err = v.readID(t.Context())
	succeeds(t, err)
	packs := filesLike(v.dir + "/data/*/*")
	slices.SortFunc(packs, func(a, b string) int { return sizeOf(a) - sizeOf(b) })
	v.trees = packs[0]
	v.data = packs[1]
	return v
}

// verdict reads the half of the repository that has the pack of data, or the other.
func (v verifiable) verdict(t *testing.T, withData bool) string {
	first, _ := strconv.ParseUint(filepath.Base(v.data)[:2], 16, 8)
	if !withData {
		first++
	}
	damage, err := v.Verify(t.Context(), v.id, int(first%2)+1, 2)
	t.Logf("damage: %s; error: %v", damage, err)
	switch {
	case err != nil:
		return "not known"
	case damage != "":
		return "damaged"
	}
	return "sound"
}

func flipped(text []byte) []byte {
	text = slices.Clone(text)
	text[40]++
	return text
}

//test:slow it runs the real restic
func TestVerifyFindsDamage(t *testing.T) {
	v := newVerifiable(t)
	for _, c := range []struct {
		name, path string
		change     func([]byte) []byte // nil: the file is removed
		withData   bool
		want       string
	}{
		{"a changed byte of data", v.data, flipped, true, "damaged"},
		{"the same in another share", v.data, flipped, false, "sound"},
		{"a missing pack", v.data, nil, true, "damaged"},
		{"a pack that is cut", v.data, func(b []byte) []byte { return b[:1000] }, false, "damaged"},
		{"a changed directory", v.trees, flipped, false, "damaged"},
		{"a changed index", filesLike(v.dir + "/index/*")[0], flipped, false, "damaged"},
		{"a share that is not mounted", v.dir + "/config", nil, true, "not known"},
	} {
		sound, err := os.ReadFile(c.path)
		succeeds(t, errors.Join(err, os.Remove(c.path)))
		if c.change != nil {
			succeeds(t, os.WriteFile(c.path, c.change(sound), 0o600))
		}
		if got := v.verdict(t, c.withData); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
		succeeds(t, os.WriteFile(c.path, sound, 0o600))
	}
	if got := v.verdict(t, true); got != "sound" {
		t.Errorf("after the repair: %s", got)
	}
	v.id = "another"
	if got := v.verdict(t, true); got != "not known" {
		t.Errorf("another repository: %s", got)
	}
}

//test:slow it runs the real restic
func TestVerifyKnowsNothingAfterARefusal(t *testing.T) {
	r := onS3(t, s3Error(http.StatusForbidden, "AccessDenied", "Access Denied."))
	if damage, err := r.Verify(t.Context(), "id", 1, 1); err == nil || damage != "" {
		t.Errorf("damage %q, error %v", damage, err)
	}
}

// A script in restic's place hides a pack during each check, and then removes a snapshot as a prune would have.
//
//test:slow it runs the real restic
func TestVerifyTakesNoPruneForDamage(t *testing.T) {
	v := newVerifiable(t)
	for range confirmationsMax + 1 {
		_, err := v.Backup(t.Context(), v.source, "v", Labels{}, "")
		succeeds(t, err)
	}
	program, err := exec.LookPath("restic")
	succeeds(t, err)
	bin := t.TempDir()
	script := fmt.Sprintf(`#!/bin/sh
[ "$1" = check ] || exec %[1]s "$@"
mv %[2]s %[3]s/hidden; %[1]s "$@"; code=$?; mv %[3]s/hidden %[2]s
rm "$(ls %[3]s/snapshots/* | head -1)"; exit $code
`, program, v.data, v.dir)
	succeeds(t, os.WriteFile(bin+"/restic", []byte(script), 0o700))
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	if got := v.verdict(t, false); got != "not known" {
		t.Errorf("it is %s", got)
	}
}

//test:slow it runs the real restic
func TestBackupAfterARepairStoresMissingDataAgain(t *testing.T) {
	v := newVerifiable(t)
	for name, pack := range map[string]string{"data": v.data, "directories": v.trees} {
		succeeds(t, os.Remove(pack))
		_, err := v.run(t.Context(), "/", "rebuild-index")
		succeeds(t, err)
		if _, err = v.Backup(t.Context(), v.source, "v", Labels{}, v.snapshot.ID); err != nil {
			t.Fatalf("without the parent's %s: %v", name, err)
		}
		if got := v.verdict(t, true); got != "sound" {
			t.Errorf("without the parent's %s: the repository is %s after a backup", name, got)
		}
	}
}
