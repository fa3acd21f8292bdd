package api

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api/apitypes"
	"github.com/clusterd/clusterd/unit"
)

// Volume is a named volume on a machine.
type Volume struct {
	Name      string             `json:"name"`
	Machine   apitypes.MachineID `json:"machine"`
	Hostname  string             `json:"hostname,omitempty"`
	MachineIs string             `json:"machineIs"`
	Bytes     uint64             `json:"bytes"` // at the last measurement; 0: not measured yet
	Units     []unit.Name        `json:"units"` // that had it, the latest first
	Used      time.Time          `json:"used,omitzero"`
	// Owner is the set that has first declared it, other than as external; empty: none is recorded.
	Owner string `json:"owner,omitempty"`
	// Sets are those of its units, sorted.
	Sets []string `json:"sets,omitempty"`
	// SetAside marks the volume of an image's VOLUME whose unit's name another set has taken since.
	SetAside bool `json:"setAside,omitempty"`
	// Replication is nil for a plain directory.
	Replication *Replication `json:"replication,omitempty"`
	// Backup is nil for a volume that has no backups, and is to have none.
	Backup *BackupStatus `json:"backup,omitempty"`
}

// Volumes is a list, as Units is.
type Volumes struct {
	Volumes []Volume      `json:"volumes"`
	Stale   time.Duration `json:"staleNanoseconds,omitempty"`
	Notice  string        `json:"notice,omitempty"`
}

// VolumeMove asks that a volume be brought to a machine. From is needed where several have
// one of that name.
type VolumeMove struct {
	Machine string `json:"machine"`
	From    string `json:"from,omitempty"`
	Keep    bool   `json:"keep,omitempty"` // leave the old copy where it is
	// DropAttributes leaves out the extended attributes and ACLs that the machine can't keep.
	// Otherwise they make the move fail.
	DropAttributes bool `json:"dropAttributes,omitempty"`
}

// DropAttributesAdvice ends the error of a move that would lose extended attributes.
const DropAttributesAdvice = "to copy the volume without such attributes, add --drop-attributes"

// VolumePlanRequest asks whether a move can succeed, and what it takes.
type VolumePlanRequest struct {
	VolumeMove
	With []string `json:"with,omitempty"` // further volumes that go to the same machine
	Stop bool     `json:"stop,omitempty"` // the caller will stop and start the units
}

// VolumePlan is what a move takes. Its operation stops the units in Stop, moves each volume,
// moves the units in Move, and starts those in Stop again.
type VolumePlan struct {
	Volumes []Volume    `json:"volumes"` // with their present sizes
	Stop    []unit.Name `json:"stop,omitempty"`
	Move    []unit.Name `json:"move,omitempty"` // with Data=fresh, so they don't follow by themselves
	Notes   []string    `json:"notes,omitempty"`
}

// ForeseenMove is a move of volumes as a Control's ForeseeMove takes it.
type ForeseenMove struct {
	VolumePlan
	To apitypes.MachineID
}

// VolumeSurvey is what a copy of a volume needs.
type VolumeSurvey struct {
	Bytes     int64 `json:"bytes"`     // of data, without holes
	DiskBytes int64 `json:"diskBytes"` // the same in whole blocks, with directories
	Files     int64 `json:"files"`
	// Attributes are the kinds of extended attributes in it, such as user.*, each with the quoted
	// name of a file that has one.
	Attributes map[string]string `json:"attributes,omitempty"`
	// Stamp changes with any file of this copy. Origin is as in the VolumeTake that brought it here.
	Stamp  string `json:"stamp,omitempty"`
	Origin string `json:"origin,omitempty"`
}

// VolumeRoomRequest asks what a machine has for a copy of a volume.
type VolumeRoomRequest struct {
	Attributes []string `json:"attributes,omitempty"` // the kinds, as in VolumeSurvey
}

// VolumeRoom is what a machine has for a copy of a volume.
type VolumeRoom struct {
	FreeBytes    int64    `json:"freeBytes"`              // less a reserve; -1: the file system doesn't say
	FreeFiles    int64    `json:"freeFiles"`              // -1: it has no limit
	ArrivedBytes int64    `json:"arrivedBytes,omitempty"` // in the partial copy of an interrupted move
	ArrivedFiles int64    `json:"arrivedFiles,omitempty"`
	Unsupported  []string `json:"unsupported,omitempty"` // of the kinds of attributes that were asked about
}

// VolumeProgress is how far a copy is.
type VolumeProgress struct {
	Bytes int64 `json:"bytes"`           // that arrived
	Of    int64 `json:"of,omitempty"`    // approximate total; 0: not known
	Alive bool  `json:"alive,omitempty"` // no new data, but the copy is still running
}

// VolumeFile is a file of a volume that arrived before a copy was interrupted.
type VolumeFile struct {
	Path     string `json:"path"` // escaped as in a URL, because it may be any bytes
	Size     int64  `json:"size"`
	Modified int64  `json:"modifiedUnixNs"`
	Sum      []byte `json:"sha256"`
	Extends  bool   `json:"extends,omitempty"` // the reader only needs what comes after these bytes
}

// VolumeTake tells a machine to fetch a volume from another machine, which has offered it.
type VolumeTake struct {
	From    apitypes.MachineID `json:"from"`
	Address string             `json:"address"` // of its API
	Units   []string           `json:"units"`   // that had it there

	DropAttributes bool `json:"dropAttributes,omitempty"` // as in VolumeMove
	// Origin is the VolumeSurvey.Stamp of the source, if that is to be removed afterwards.
	Origin string `json:"origin,omitempty"`
}

// VolumeOffer lets a machine read a volume.
type VolumeOffer struct {
	To apitypes.MachineID `json:"to"`
}

// VolumeRead asks for a volume, except for the parts that the reader already has.
type VolumeRead struct {
	Have   []VolumeFile `json:"have"`
	Format int          `json:"format,omitempty"` // the version of the archive
}

// VolumeHave is a part of VolumeRead.Have that is sent ahead: the whole may be too large for one
// request. An empty one discards the parts so far.
type VolumeHave struct {
	Have []VolumeFile `json:"have"`
}

// Volumes lists the volumes of all machines, by name.
func (c *Client) Volumes(ctx context.Context) (Volumes, error) {
	return VolumesCall.Do(ctx, c, None{})
}

// RemoveVolume deletes a machine's volume, which is refused while a unit there has it.
func (c *Client) RemoveVolume(ctx context.Context, name string, m apitypes.MachineID) error {
	return RemoveVolumeCall.At(name).With("machine", string(m)).Send(ctx, c, None{})
}

// RemoveVolumes is RemoveVolume for all volumes that are replicated together.
func (c *Client) RemoveVolumes(ctx context.Context, names []string, m apitypes.MachineID) error {
	return RemoveVolumeCall.At(names[0]).With("machine", string(m)).With("with", names[1:]...).Send(ctx, c, None{})
}

// PlanVolumeMove checks a move, and returns what it takes. It changes nothing.
func (c *Client) PlanVolumeMove(ctx context.Context, name string, r VolumePlanRequest) (VolumePlan, error) {
	return DoSlowly(ctx, c, PlanVolumeMoveCall.At(name), r)
}

// DoSlowly is Call.Do for an answer that may take minutes, and so comes as a stream.
func DoSlowly[In, Out any](ctx context.Context, c *Client, call Call[In, Out], in In) (out Out, err error) {
	var text bytes.Buffer
	if _, err := call.Copy(ctx, c, in, &text); err != nil {
		return out, err
	}
	err = json.Unmarshal(text.Bytes(), &out)
	return out, err
}

// MoveVolume brings a volume to another machine, and ends once it is there.
func (c *Client) MoveVolume(ctx context.Context, name string, move VolumeMove, progress func(VolumeProgress)) error {
	return FollowCopy(ctx, c, MoveVolumeCall.At(name), move, progress)
}

// FollowCopy makes a call that copies a volume, and passes on its progress.
func FollowCopy[In any](ctx context.Context, c *Client, call Call[In, VolumeProgress], in In,
	progress func(VolumeProgress)) error {
	lines, to := io.Pipe()
	told := make(chan struct{})
	go func() {
		defer close(told)
		for from := json.NewDecoder(lines); ; {
			var now VolumeProgress
			if from.Decode(&now) != nil {
				_, _ = io.Copy(io.Discard, lines)
				return
			}
			progress(now)
		}
	}()
	_, err := call.Copy(ctx, c, in, to)
	to.Close()
	<-told
	return err
}

// PartialOf returns the name of the volume of which this is the partial copy, left by an
// interrupted move; false if it is a volume.
func (v Volume) PartialOf() (string, bool) { return strings.CutPrefix(v.Name, ".coming.") }

// WhyForeign says why a restore or a rollback of some sets must leave the volume as it is; empty: it need not.
func (v Volume) WhyForeign(sets ...string) string {
	isOther := func(set string) bool { return !slices.Contains(sets, set) }
	if v.Owner != "" && isOther(v.Owner) {
		return "it belongs to the application " + v.Owner
	}
	if i := slices.IndexFunc(v.Sets, isOther); i >= 0 && v.Owner == "" {
		return "it has no owner, and the application " + v.Sets[i] + " uses it, too"
	}
	return ""
}

// Called is what people call the machine that has the volume.
func (v Volume) Called() string { return NameOfMachine(v.Machine, v.Hostname) }

// The kinds of a DataProblem.
const (
	DataLost      = "lost"      // it was on a machine that was removed, and its units wait
	DataMissing   = "missing"   // its machine has another disk in its place, and its units wait
	DataDuplicate = "duplicate" // several machines have a volume that should exist once
)

// DataProblem is a volume or a directory that needs attention until an operator acknowledges it.
type DataProblem struct {
	Kind   string      `json:"kind"`
	Volume string      `json:"volume"` // a name, or the absolute path of a directory
	Units  []unit.Name `json:"units"`  // that it concerns
	// On are the machines that have a duplicate, the one that used it last first.
	On    []MachineName `json:"on,omitempty"`
	From  *MachineName  `json:"from,omitempty"`  // where the data was; nil for a duplicate
	Bytes uint64        `json:"bytes,omitempty"` // that were lost; 0: not known
	// Restore is the command that brings the volume back from its backup; empty: none is known.
	Restore string `json:"restore,omitempty"`
}

// DataProblems is a list, sorted by volume.
type DataProblems struct {
	Problems []DataProblem `json:"problems"`
	Copies   []CopyProblem `json:"copies,omitempty"` // which can't be acknowledged
	// Backups are of the volumes that have any, or are to, whether or not they have problems.
	Backups []BackupStatus `json:"backups,omitempty"`
	// Coverage is nil in the answer about one unit, and for a deployer.
	Coverage *BackupCoverage `json:"coverage,omitempty"`
}

// DataAcknowledgement names the volumes and directories whose problems need no more attention.
type DataAcknowledgement struct {
	Volumes []string `json:"volumes"`
}

// DataProblems lists the problems with units' data that nobody has acknowledged: those of one
// unit, or all if that is empty.
func (c *Client) DataProblems(ctx context.Context, of unit.Name) (DataProblems, error) {
	return DataProblemsCall.With("unit", string(of)).Do(ctx, c, None{})
}

// AcknowledgeData takes problems off that list, and returns them. It changes no data.
func (c *Client) AcknowledgeData(ctx context.Context, volumes []string) (DataProblems, error) {
	return AcknowledgeDataCall.Do(ctx, c, DataAcknowledgement{Volumes: volumes})
}
