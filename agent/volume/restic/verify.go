package restic

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// confirmationsMax is how often a check is repeated while prunes disturb it.
const confirmationsMax = 3

// Location identifies where the repository is, as the key of its record does.
func (r *Repository) Location() string { return r.locationSum() }

// Verify checks the repository's structure, and reads one of several shares of its data, counted
// from 1. It returns what is damaged, if anything. After an error, nothing is known. id is the
// repository that must be there.
//
// It takes no lock, because that of restic check would hold up all backups. A prune can therefore
// remove what it is about to read, so damage counts only if a second check finds it, during which
// no index and no snapshot was removed. A prune removes those before any data.
func (r *Repository) Verify(ctx context.Context, id string, share, shares int) (damage string, err error) {
	found, err := r.readID(ctx)
	if err != nil {
		return "", err
	}
	if found != id {
		return "", errors.New("its location has another repository; check the mount or the server")
	}
	args := []string{"check", "--no-lock", "--quiet", fmt.Sprintf("--read-data-subset=%d/%d", share, shares)}
	if r.CacheDir != "" {
		args = append(args, "--cache-dir="+r.CacheDir) // restic makes a new cache in it, and not in /tmp
	}
	if damage, err = r.check(ctx, args); damage == "" {
		return "", err
	}
	for range confirmationsMax {
		before, err := r.metadata(ctx)
		if err != nil {
			return "", err
		}
		if damage, err = r.check(ctx, args); damage == "" {
			return "", err
		}
		after, err := r.metadata(ctx)
		if err != nil {
			return "", err
		}
		isGone := func(name string) bool {
			_, has := slices.BinarySearch(after, name)
			return !has
		}
		if !slices.ContainsFunc(before, isGone) {
			return damage, nil
		}
	}
	return "", fmt.Errorf("old backups were deleted during each of %d checks", confirmationsMax)
}

// metadata returns the names of the indexes and snapshots, sorted.
func (r *Repository) metadata(ctx context.Context) (names []string, err error) {
	for _, kind := range []string{"index", "snapshots"} {
		out, err := r.run(ctx, "/", "list", "--quiet", "--no-lock", kind)
		if err != nil {
			return nil, err
		}
		names = append(names, strings.Fields(string(out))...)
	}
	slices.Sort(names)
	return names, nil
}

// check tells damage from a failure to read, for which restic has the same exit code and last line.
func (r *Repository) check(ctx context.Context, args []string) (damage string, err error) {
	err = r.execute(ctx, invocation{dir: "/", args: args, endsAtVanished: true})
	if errors.Is(err, errVanished) {
		return strings.TrimSuffix(strings.TrimPrefix(err.Error(), "restic check: "), "; see restic check"), nil
	}
	failed, exited := errors.AsType[*failure](err)
	if !exited {
		return "", err
	}
	if line := damageIn(failed.said); line != "" {
		return r.cause(line), nil
	}
	if first, _, _ := strings.Cut(strings.TrimSpace(failed.said), "\n"); strings.Contains(failed.said, "contains errors") {
		return "", errors.New("restic check: " + r.cause(first)) // its last line would claim damage
	}
	return "", err
}

// damageIn returns the first of restic check's messages that is about stored data, and not about access to it.
func damageIn(said string) string {
	damage := regexp.MustCompile(`(?i)pack ID does not match|unexpected pack id|blob ID does not match|` +
		`^pack \w+: (does not exist|unexpected file size)|invalid data returned|ciphertext verification failed|` +
		`not found in (repository|index)|wrong data returned`)
	for line := range strings.Lines(said) {
		isOther := strings.Contains(line, "retrying after") || strings.Contains(line, "config or key")
		if damage.MatchString(line) && !isOther {
			return strings.TrimSpace(line)
		}
	}
	return ""
}
