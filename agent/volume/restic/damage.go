package restic

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// BackupAndReadBack is Backup for a repository that may be damaged, where restic would reuse blocks
// without reading them. A snapshot that fails stays: it may have the only copy of the newer files.
func (r *Repository) BackupAndReadBack(ctx context.Context, dir, volume string, labels Labels) (Snapshot, error) {
	sent, err := r.backup(ctx, dir, volume, labels, "", "--force") // a repair may have removed parts of any parent
	if err != nil {
		return sent, err
	}
	uncached := *r
	uncached.CacheDir = ""
	// Unlike tar, zip does not depend on the files' extended attributes.
	dump := invocation{dir: "/", args: []string{"dump", "--quiet", "--no-lock", "--archive=zip", sent.ID, "/"}}
	err = uncached.despitePrune(ctx, dump, func() error { return nil })
	if err == nil {
		_, err = uncached.Size(ctx, sent.ID) // dump ends without an error at a directory that it can't read
	}
	if err != nil {
		return Snapshot{}, fmt.Errorf("read back backup %.8s of volume %s: %w", sent.ID, volume, explainDamage(err))
	}
	return sent, nil
}

// explainDamage adds the remedy to the error of a read that has met damaged or missing data.
func explainDamage(err error) error {
	var failed *failure
	isDamage := errors.Is(err, errVanished) || errors.As(err, &failed) && failed.damaged
	if !isDamage {
		return err
	}
	return fmt.Errorf("the repository is damaged (%w); to make new backups sound, move the packs that "+
		"restic check --read-data names out of it, and run restic rebuild-index", err)
}

// saysDamaged ignores retries, which may have succeeded, and keys, for which the remedy is another.
func saysDamaged(said string) bool {
	damage := regexp.MustCompile(`ciphertext verification failed|not found in (repository|index)|[Uu]nknown blob|ReadFull.*EOF|is too short`)
	return slices.ContainsFunc(strings.Split(said, "\n"), func(line string) bool {
		return damage.MatchString(line) && !strings.Contains(line, "retrying after") && !strings.Contains(line, "config or key")
	})
}

// firstFileError completes the last line of a restore, which only counts the errors.
func firstFileError(lines []string) string {
	for _, line := range lines {
		if text, is := strings.CutPrefix(line, "ignoring error for "); is {
			return ", the first for " + text
		}
	}
	return ""
}
