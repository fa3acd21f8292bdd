package provision

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/filetree"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/cmd/internal/unitdir"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/volume/edits"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// compareWait is how long a plan waits for all comparisons.
const compareWait = 15 * time.Second

var errTooMany = fmt.Errorf("only its first %d files are compared", edits.FilesMax)

// Edits names the local edits that the volumes have not got. Those of a guessed volume are errors.
func Edits(ctx context.Context, client *api.Client, all []compose.Sent) (warnings, errs []string) {
	ctx, cancel := context.WithTimeout(ctx, compareWait)
	defer cancel()
	for _, s := range all {
		certain, possible := findEdits(ctx, s, func(q edits.Query) (edits.Answer, error) {
			return rpc.Do(ctx, client, rpc.At(volumecalls.CompareCall, s.Volume), q)
		})
		if s.IsGuessed {
			errs = append(errs, certain...)
			certain = nil
		}
		warnings = slices.Concat(warnings, certain, possible)
	}
	return warnings, errs
}

// findEdits compares one seed with its volume, and describes the differences.
func findEdits(
	ctx context.Context, s compose.Sent, compare func(edits.Query) (edits.Answer, error),
) (certain, possible []string) {
	query, failure := listFiles(ctx, s.Seed)
	var edited []string
	if len(query.Files) > 0 {
		answer, err := compare(query)
		if err != nil {
			failure = err
		}
		for _, older := range answer.Older {
			if older.Differs(filepath.Join(s.Dir, older.Name)) {
				edited = append(edited, older.Name)
			}
		}
	}
	if len(edited) > 0 {
		certain = append(certain, fmt.Sprintf("%s has changes that its volume %s does not get: %s; %s", s.Shown, s.Volume, phrase.SomeOf(edited), s.Fix))
	}
	if failure != nil {
		possible = append(possible, fmt.Sprintf("%s may have changes that its volume %s does not get: %v", s.Shown, s.Volume, failure))
	}
	return certain, possible
}

// listFiles lists the files of a seed; after an error, those that it has seen.
func listFiles(ctx context.Context, s compose.Seed) (q edits.Query, err error) {
	err = walkSeed(ctx, s, func(e filetree.Entry) error {
		switch {
		case s.Only == "" && unitdir.IsToolFile(filepath.Base(e.Name)):
			return fs.SkipDir
		case e.Kind() != unix.S_IFREG || !utf8.ValidString(e.Name):
		case len(q.Files) == edits.FilesMax:
			return errTooMany
		default:
			q.Files = append(q.Files, edits.File{Name: e.Name, Bytes: e.Stat.Size, Modified: e.Stat.Mtim.Nano()})
		}
		return nil
	})
	if errors.Is(err, fs.ErrPermission) { // a container's own data, which this user can't have edited
		err = nil
	}
	return q, err
}
