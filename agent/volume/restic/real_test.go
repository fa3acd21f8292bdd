package restic

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/registry/volume/repository"
)

func newRealRepository(t *testing.T) (*Repository, string) {
	needs.Program(t, "restic", "restic")
	dir := t.TempDir()
	r := &Repository{CacheDir: t.TempDir(), values: map[string]string{repositoryVariable: dir, passwordVariable: "horse"}}
	succeeds(t, r.Init(t.Context()))
	return r, dir
}

func filesLike(pattern string) []string {
	names, _ := filepath.Glob(pattern)
	return names
}

//test:slow it runs the real restic
func TestRepositoryWithTwoKeysIsRepaired(t *testing.T) {
	r, dir := newRealRepository(t)
	_, other := newRealRepository(t)
	key := filesLike(other + "/keys/*")[0]
	succeeds(t, os.Rename(key, dir+"/keys/"+filepath.Base(key)))
	if _, err := r.run(t.Context(), "/", "cat", "config"); err == nil { // the first key that restic tries must be the wrong one
		succeeds(t, os.Rename(other+"/config", dir+"/config"))
	}
	opening := Opening{Ask: func(context.Context, repository.Sighting) (repository.Answer, error) {
		return repository.Answer{Verdict: repository.Use}, nil
	}}
	pack := dir + "/data/00/" + strings.Repeat("0", keyNameLength)
	succeeds(t, os.WriteFile(pack, []byte("data"), 0o600))
	if err := r.Open(t.Context(), opening); err == nil || len(filesLike(dir+"/keys/*")) != 2 {
		t.Fatalf("beside data, both keys must stay; got %v", err)
	}
	succeeds(t, os.Remove(pack))
	succeeds(t, r.Open(t.Context(), opening))
	if keys := filesLike(dir + "/keys/*"); len(keys) != 1 {
		t.Errorf("its keys are %s", keys)
	}
}

// The restore is stopped once it has read the index, and continued when its packs have been replaced.
//
//test:slow it runs the real restic
func TestRepositoryIsPrunedDuringARestore(t *testing.T) {
	r, _ := newRealRepository(t)
	source, target, data := t.TempDir(), t.TempDir(), make([]byte, 2<<20)
	rand.Read(data)
	for range 3000 { // restic makes all directories before it reads a pack
		succeeds(t, os.MkdirAll(source+"/v/"+rand.Text(), 0o700))
	}
	succeeds(t, errors.Join(os.WriteFile(source+"/v/old", data[:1<<20], 0o600), os.WriteFile(source+"/v/kept", data[1<<20:], 0o600)))
	first, err := r.Backup(t.Context(), source, "v", Labels{}, "")
	succeeds(t, errors.Join(err, os.Remove(source+"/v/old")))
	second, err := r.Backup(t.Context(), source, "v", Labels{}, "")
	succeeds(t, err)
	attempts := 0
	in := invocation{dir: "/", args: []string{"restore", "--quiet", "--no-lock", "--target=" + target, second.ID}, started: func(pid int) {
		if attempts++; attempts > 1 {
			return
		}
		for end := time.Now().Add(time.Minute); filesLike(target+"/v") == nil && time.Now().Before(end); {
			time.Sleep(time.Millisecond)
		}
		succeeds(t, errors.Join(syscall.Kill(pid, syscall.SIGSTOP), r.Forget(t.Context(), []string{first.ID}), syscall.Kill(pid, syscall.SIGCONT)))
	}}
	succeeds(t, r.despitePrune(t.Context(), in, func() error { return os.RemoveAll(target + "/v") }))
	if got, _ := os.ReadFile(target + "/v/kept"); !bytes.Equal(got, data[1<<20:]) || attempts != 2 {
		t.Errorf("restored %d bytes in %d attempts", len(got), attempts)
	}
}

// restic check has the same lock as a prune.
//
//test:slow it runs the real restic
func TestRepositoryThatIsLockedIsWaitedFor(t *testing.T) {
	r, dir := newRealRepository(t)
	succeeds(t, r.execute(t.Context(), invocation{dir: "/", args: []string{"check"}, started: func(pid int) {
		for end := time.Now().Add(time.Minute); filesLike(dir+"/locks/"+strings.Repeat("?", keyNameLength)) == nil && time.Now().Before(end); {
			time.Sleep(time.Millisecond)
		}
		succeeds(t, syscall.Kill(pid, syscall.SIGSTOP))
		var results []error
		succeeds(t, r.whenUnlocked(t.Context(), func() error {
			_, err := r.run(t.Context(), dir, "backup", "--json", "--quiet", "keys")
			results = append(results, err)
			return errors.Join(err, syscall.Kill(pid, syscall.SIGCONT))
		}))
		if !errors.Is(results[0], ErrLocked) {
			t.Errorf("the attempts ended with %v", results)
		}
	}}))
}
