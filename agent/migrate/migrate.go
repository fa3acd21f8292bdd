package migrate

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// Files are those of a machine that the steps read or change.
type Files struct {
	store      *store.Dir
	policyFile string
}

// Of returns the files of the machine that has this store.
func Of(d *store.Dir) Files {
	return Files{store: d, policyFile: image.SettingsFile(image.PolicyFile)}
}

// step converts one old form.
type step struct {
	name    string
	isDue   func(Files) bool  // changes nothing
	convert func(Files) error // returns when the change is on the disk
}

// steps only grows, since a stamp counts its entries.
var steps = [...]step{
	{"complete the base layer", Files.lacksDockerEnv, Files.addDockerEnv},                       // 1
	{"remove leftovers in nsrun's store", Files.hasLeftovers, Files.removeLeftovers},            // 2
	{"keep a valid copy of the image policy", Files.lacksPolicyCopy, Files.keepValidPolicyCopy}, // 3
}

func (f Files) isDue() bool {
	return slices.ContainsFunc(steps[:], func(s step) bool { return s.isDue(f) })
}

// Convert runs the steps that have work. They are independent, so a failure doesn't stop the others.
func (f Files) Convert() error {
	if !f.isDue() {
		return nil
	}
	unlock, err := f.store.Lock()
	if err != nil {
		return fmt.Errorf("convert the files of an earlier release: %w", err)
	}
	defer unlock()
	var errs []error
	for _, s := range steps {
		if !s.isDue(f) {
			continue
		}
		if err := s.convert(f); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", s.name, err))
		}
	}
	return errors.Join(errs...)
}

// AtStart calls convert, which must lead to [Files.Convert], if a step has work. While mayDowngrade
// holds, the previous release may have run since the last start, so no stamp counts or is written.
func (f Files) AtStart(dataDir string, mayDowngrade bool, convert func() error) error {
	done := stampIn(dataDir)
	if mayDowngrade {
		if err := done.remove(); err != nil { // the restore of a backup has lowered the minimum version
			return err
		}
	} else if done.isCurrent() {
		return nil
	}
	if f.isDue() {
		if err := convert(); err != nil {
			return err
		}
	}
	if mayDowngrade {
		return nil
	}
	return done.write()
}

// ConvertOnce is [Files.Convert] with a stamp in the store. It costs a container's start one read.
func (f Files) ConvertOnce() error {
	done := stampIn(f.store.Path())
	if done.isCurrent() {
		return nil
	}
	if err := f.Convert(); err != nil {
		return err
	}
	_ = done.write() // the store may be missing, full or read-only; the next call then looks again
	return nil
}

// stamp is the path of a file with the number of steps that are done.
type stamp string

func stampIn(dir string) stamp { return stamp(filepath.Join(dir, "migrated")) }

// isCurrent is false of a stamp that is missing or damaged, or from a release with other steps.
func (s stamp) isCurrent() bool {
	text, err := kvfile.ReadFile(string(s))
	return err == nil && string(text) == stampText()
}

func stampText() string { return strconv.Itoa(len(steps)) + "\n" }

func (s stamp) write() error {
	return atomicfile.WriteSync(filepath.Dir(string(s)), string(s), []byte(stampText()))
}

func (s stamp) remove() error {
	if !exists(string(s)) {
		return nil
	}
	return atomicfile.Remove(string(s))
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
