package restic

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Init creates the repository. restic refuses if there is one.
func (r *Repository) Init(ctx context.Context) error {
	if location := r.values[repositoryVariable]; filepath.IsAbs(location) {
		if err := removeOrphanedKeys(location); err != nil {
			return fmt.Errorf("clear an unfinished repository: %w", err)
		}
	}
	_, err := r.run(ctx, "/", "init")
	if err != nil && strings.Contains(err.Error(), "already contains keys") { // restic 0.17 or later
		return fmt.Errorf("%w; if its directory data has no files, its creation was interrupted: delete the files in its directory keys", err)
	}
	return err
}

// keyNameLength is that of a SHA-256 sum in hex.
const keyNameLength = 64

// removeOrphanedKeys undoes an init that was cut off between the key and the configuration. Beside
// a second key, restic would fail whenever it tries that one first. A directory with any other
// file stays as it is: its key may be all that can decrypt it.
func removeOrphanedKeys(dir string) error {
	var keys []string
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		switch {
		case err == nil && (e.IsDir() || strings.Contains(e.Name(), "-tmp-")):
		case err == nil && path.Dir(name) == "keys" && len(e.Name()) == keyNameLength:
			keys = append(keys, filepath.Join(dir, name))
		default: // restic reports a directory that it can't use
			keys = nil
			return fs.SkipAll
		}
		return nil
	})
	for _, key := range keys {
		err = errors.Join(err, atomicfile.Remove(key))
	}
	return err
}

// damagedKey returns the key that fits the password but not the repository, if err is about one.
func damagedKey(err error) string {
	if err == nil {
		return ""
	}
	if m := regexp.MustCompile(`config or key ([0-9a-f]{8,}) is damaged`).FindStringSubmatch(err.Error()); m != nil {
		return m[1]
	}
	return ""
}

// removeStrayKey repairs a repository that was created twice: after an interruption, or by two
// machines at once. restic lists no keys before one fits, but it takes the beginning of
// a key's name as a hint.
func (r *Repository) removeStrayKey(ctx context.Context, stray string) error {
	const sharedDigitsMax = 2
	for shared := range sharedDigitsMax + 1 {
		for _, digit := range "0123456789abcdef" {
			hint := "--key-hint=" + stray[:shared] + string(digit)
			packs, err := r.run(ctx, "/", "list", "packs", "--quiet", "--no-lock", hint)
			switch {
			case damagedKey(err) != "":
				continue
			case err != nil:
				return err
			case len(packs) > 0: // that key may be all that can decrypt them
				return fmt.Errorf("the repository has a key that does not fit it; move its file keys/%s to another place", stray)
			}
			_, err = r.run(ctx, "/", "key", "remove", stray, hint)
			return err
		}
	}
	return fmt.Errorf("the repository's file config or keys/%s is damaged; put back a copy, or name another repository in the secret", stray)
}
