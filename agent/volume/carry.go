package volume

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	volumehook "github.com/clusterd/clusterd/agent/hook/volumes"
	"github.com/clusterd/clusterd/agent/hook/volumes/carry"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// giveDirectory carries out a step on the machine that a unit has left.
func (s *Store) giveDirectory(ctx context.Context, volume string, r request, w io.Writer) error {
	if implicit.Is(volume) {
		return s.giveImageVolume(ctx, volume, r.Step, w)
	}
	if r.Step == calls.CarryDiscard {
		return s.discardDirectory(volume, w)
	}
	if err := s.StateDirs.CheckLeft(volume); err != nil {
		return err
	}
	dir, err := s.StateDirs.Resolve(volume)
	switch {
	case err != nil:
		return err
	case r.Step == calls.CarryMeasure:
		return json.NewEncoder(w).Encode(s.surveyDirectory(dir, r.Within))
	case r.Step == calls.CarrySend:
		return exportDir(ctx, dir, w)
	}
	return fmt.Errorf("the step %q is not known", r.Step)
}

// surveyDirectory finds nothing to fetch in a directory that has been sent as a part of another. A directory
// is no such part if a link leads to it, as with DynamicUser=.
func (s *Store) surveyDirectory(dir, within string) calls.CarrySurvey {
	outer, _ := s.StateDirs.Resolve(unit.StateVolume(within)) // without it, dir is sent by itself
	isSent := outer != "" && strings.HasPrefix(dir, outer+"/")
	if dir == "" || isSent {
		return calls.CarrySurvey{}
	}
	return calls.CarrySurvey{Exists: true, Bytes: store.DiskBytes(dir), IsPrivate: s.StateDirs.IsPrivate(dir)}
}

// discardDirectory deletes a directory that only the departed unit has had. Otherwise it writes the reason to w.
func (s *Store) discardDirectory(volume string, w io.Writer) error {
	dir, why := s.StateDirs.Find(volume)
	if dir == "" && why == nil {
		return nil
	}
	isNamed, err := s.StateDirs.IsNamed(volume)
	switch {
	case err != nil:
		return err
	case isNamed:
		why = errors.New("another unit names it")
	case why == nil:
		why = s.StateDirs.CheckOwn(volume)
	}
	if why != nil {
		_, err := io.WriteString(w, why.Error())
		return err
	}
	return s.StateDirs.Remove(volume, dir)
}

// isData is false for the entry that a new ext4 file system has.
func isData(e os.DirEntry) bool { return e.Name() != "lost+found" }

// receiveDirectory puts a directory in place on a unit's new machine. An error is worth another attempt.
func (s *Store) receiveDirectory(ctx context.Context, in carry.Delivery, archive io.Reader) (carry.Receipt, error) {
	if implicit.Is(in.Volume) {
		return s.receiveImageVolume(ctx, in.Volume, archive)
	}
	if _, notOnlyDirectory := s.StateDirs.Find(in.Volume); notOnlyDirectory != nil {
		dir, _ := s.StateDirs.Resolve(in.Volume) // a link that leads nowhere is refused below
		if entries, _ := os.ReadDir(dir); slices.ContainsFunc(entries, isData) {
			return carry.Receipt{IsShared: true}, nil
		}
		return carry.Receipt{Refusal: notOnlyDirectory.Error()}, nil
	}
	if user := s.StateDirs.ActiveWithin(in.Volume); user != "" {
		return carry.Receipt{Refusal: string(user) + " uses that directory there"}, nil
	}
	if pid := s.StateDirs.ProcessWithin(in.Volume); pid != 0 {
		return carry.Receipt{Refusal: fmt.Sprintf("the process %d uses that directory there", pid)}, nil
	}
	givesWay := s.Disks.Kept(ctx, s.StateDirs.Parent(in.Mount)).Bytes // while the directory arrives
	kept, err := s.StateDirs.Install(in.Mount, in.Bytes-givesWay, func(dir string) error {
		return s.extract(ctx, dir, archive, false)
	})
	return receiptOf(ctx, kept, err)
}

// receiptOf makes a refusal of an error, unless another attempt may succeed.
func receiptOf(ctx context.Context, kept []string, err error) (carry.Receipt, error) {
	isCut := errors.Is(err, errIncomplete) || errors.Is(err, io.ErrUnexpectedEOF) || ctx.Err() != nil
	if err != nil && !isCut {
		return carry.Receipt{Refusal: err.Error()}, nil
	}
	return carry.Receipt{Kept: kept}, err
}

// GiveDirectory carries out a step on the machine that a unit has left.
func (o Outside) GiveDirectory(ctx context.Context, in calls.CarryRequest, w io.Writer) error {
	volume := in.Volume()
	dir, _ := unit.StateDirectoryOf(volume)
	if dir != in.Directory && !implicit.Is(in.Directory) || !store.ValidName(volume) {
		return fmt.Errorf("%q is neither a StateDirectory= nor an image's volume", in.Directory)
	}
	if err := o.checkDisk(in); err != nil {
		return err
	}
	defer o.tell()
	return o.run(ctx, "give", volume, request{Step: in.Step, Within: in.Within}, w)
}

// checkDisk refuses to measure data whose disk is not mounted. The unit's new machine would find nothing
// to fetch, and start it empty.
func (s *Store) checkDisk(in calls.CarryRequest) error {
	if in.Step != calls.CarryMeasure || in.Disk == 0 {
		return nil
	}
	var found volumehook.Directory
	if unit.IsDirectory(in.Directory) {
		var isKnown bool
		if found, isKnown = s.Inspect(in.Directory); !isKnown {
			return errors.New("its file system does not answer")
		}
	} else {
		_, err := os.Stat(s.dir.Volumes().Dir(in.Directory))
		found = volumehook.Directory{IsEmpty: err != nil, Disk: s.Disk()}
	}
	if found.IsEmpty && found.Disk != in.Disk {
		return errors.New("its disk is not mounted, or was replaced; see clusterctl volume problems")
	}
	return nil
}

// ReceiveDirectory puts a directory in place. If it ends early, a read of archive may still be in progress.
func (o Outside) ReceiveDirectory(ctx context.Context, in carry.Delivery, archive io.Reader) (carry.Receipt, error) {
	var receipt carry.Receipt
	first, err := json.Marshal(request{Delivery: in})
	if err != nil {
		return receipt, err
	}
	cmd, said := o.command(ctx, "receive", in.Volume)
	var answer bytes.Buffer
	cmd.Stdout = &answer
	if err := exitError(runFed(cmd, first, archive), said); err != nil {
		return receipt, err
	}
	err = json.Unmarshal(answer.Bytes(), &receipt)
	return receipt, err
}
