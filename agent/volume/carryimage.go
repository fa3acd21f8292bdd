package volume

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/clusterd/clusterd/agent/hook/volumes/carry"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
)

// giveImageVolume is giveDirectory for the volume of an image's VOLUME. One that has only the image's
// files is dropped: the new machine fills its own, which later images may then renew.
func (s *Store) giveImageVolume(ctx context.Context, name string, step calls.CarryStep, w io.Writer) error {
	dir := s.dir.Volumes().Dir(name)
	switch step {
	case calls.CarryMeasure:
		var survey calls.CarrySurvey
		_, err := os.Stat(dir)
		if err == nil && s.dir.Volumes().IsAsShipped(name) {
			err = s.Remove(name) // or it would go on counting as the unit's data
		} else if err == nil {
			survey = calls.CarrySurvey{Exists: true, Bytes: store.DiskBytes(dir)}
		}
		return errors.Join(ignore(err, fs.ErrNotExist), json.NewEncoder(w).Encode(survey))
	case calls.CarrySend:
		return exportDir(ctx, dir, w)
	case calls.CarryDiscard:
		return s.Remove(name)
	}
	return fmt.Errorf("the step %q is not known", step)
}

// receiveImageVolume is receiveDirectory for the volume of an image's VOLUME.
func (s *Store) receiveImageVolume(ctx context.Context, name string, archive io.Reader) (carry.Receipt, error) {
	kept, err := s.setAside(name)
	if err == nil {
		err = s.Import(ctx, name, api.VolumeImport{}, archive)
	}
	return receiptOf(ctx, kept, err)
}

// setAside makes way for a volume. Data from an earlier stay of its unit becomes another volume, whose
// name is returned.
func (s *Store) setAside(name string) (kept []string, err error) {
	entries, err := os.ReadDir(s.dir.Volumes().Dir(name))
	if err != nil {
		return nil, ignore(err, fs.ErrNotExist)
	}
	if len(entries) > 0 && !s.dir.Volumes().IsAsShipped(name) {
		other := fmt.Sprintf("old-%d.%s", time.Now().Unix(), name)
		if err := os.Rename(s.dir.Volumes().Dir(name), s.dir.Volumes().Dir(other)); err != nil {
			return nil, err
		}
		kept = []string{other}
	}
	return kept, s.Remove(name)
}
