package unit

import (
	"bytes"
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/unit/option"
)

// The bounds of MaxLoss=. A machine that is cut off writes on until it fences itself, so a smaller
// limit could not be kept.
const (
	MaxLossDefault = time.Minute
	MaxLossMin     = 20 * time.Second
)

// poolRequirement is what a unit with Copies= asks of its machine, as in MachineMetadata=.
const poolRequirement = "volume-pool=btrfs"

// Replication is what a unit asks for its named volumes.
type Replication struct {
	Copies  int // with the one that the unit uses; 0: they are plain directories, and not in a pool
	MaxLoss time.Duration
}

// Replication returns what Copies= and MaxLoss= say. Backup=, DataMax= and DataFree= imply Copies=1.
func (o *Options) Replication() Replication {
	if len(o.features) == 0 {
		return Replication{}
	}
	n, set := OptionValue(o, copiesKey())
	isImplied := o.Backup().Calendar != "" || o.DataMax() > 0 || o.DataFree() > 0
	if !set && !isImplied {
		return Replication{}
	}
	return Replication{max(n, 1), cmp.Or(o.maxLoss, MaxLossDefault)}
}

// MayHaveCopies reports whether a unit's text may have Copies=. It parses nothing.
func MayHaveCopies(text []byte) bool { return bytes.Contains(text, []byte("Copies")) }

// HasMaxLoss says that the unit sets MaxLoss= itself.
func (o *Options) HasMaxLoss() bool { return o.maxLoss != 0 }

func (r *optionReader) readMaxLoss(text string, a assignment) {
	r.use("MaxLoss").line = a.Line
	limit, ok := ParseSpan(text, time.Second)
	if !ok || limit < MaxLossMin || limit > 365*24*time.Hour {
		r.fail(a.Line, fmt.Sprintf("%s=%s is not a time between %v and a year", a.key, excerpt(text), MaxLossMin), "write one such as 30s or 5min")
		return
	}
	r.maxLoss = limit
}

// replicate adds what Copies= implies, and refuses what it can't work with.
func (r *optionReader) replicate() {
	r.checkBackup()
	key, line := "Copies=", r.line("Copies")
	if line == 0 {
		if at := r.line("MaxLoss"); at != 0 {
			r.fail(at, "MaxLoss= has no effect without Copies=", "add Copies=2, or take it out")
		}
		key, line = "Backup=", r.backupLine()
	}
	if line == 0 {
		key, line = r.dataSizeLine()
	}
	if line == 0 {
		return
	}
	_ = r.required.read([]string{poolRequirement}, line) // it is well formed
	if r.Replication().Copies > 1 {
		r.failOver(line)
	}
	if r.Fresh {
		r.fail(line, key+" and Data=fresh contradict each other", "take one of them out")
		return
	}
	if isQuadlet(r.file) { // its volumes become known when it is rendered
		return
	}
	if StorageOf(r.file, r.unit).asksStateVolumes() {
		r.checkStateVolumes(key, line)
		return
	}
	volumes := r.file.Volumes(r.unit)
	for _, name := range volumes {
		if !r.Global && !r.SharesVolume(r.unit, name) {
			r.fail(line, key+" needs a volume for each instance, but all instances name "+name, "write it as "+name+"-%i")
		}
	}
	if len(volumes) == 0 && !requiresVolume(r.file) {
		r.fail(line, key+" is for named volumes, and this unit has none", "keep its data in one, as in Volume=data:/var/lib/data, or in a StateDirectory=; another directory of the machine is not copied")
	}
}

// failOver makes sure that the unit may start on a standby, and only there.
func (r *optionReader) failOver(line int) {
	for _, key := range []string{"MachineID", "MachineOf"} {
		if at := r.line(key); at != 0 {
			r.fail(line, fmt.Sprintf("Copies= lets the unit follow its data to a standby, and %s= in line %d forbids that", key, at), "take one of them out; Prefer=hostname=NAME chooses the first machine")
		}
	}
	if v, said := r.file.Last(clusterSection, "Fencing"); said && v.Text == FencingNone.String() {
		r.fail(v.Line, "Fencing=none would let two machines write to the volumes that Copies= replicates", "take it out, or write Fencing=manual")
	}
	r.Fencing = max(r.Fencing, FencingLease)
}

// requiresVolume says whether the unit uses the volume of a .volume file.
func requiresVolume(f *File) bool {
	for _, v := range f.Values("Unit", "Requires") {
		for name := range strings.FieldsSeq(v.Text) {
			if MakesVolume(Name(name)) {
				return true
			}
		}
	}
	return false
}

// copiesMax is the most copies that a unit may ask for.
const copiesMax = 5

// copiesKey declares Copies=.
func copiesKey() option.Key[int] {
	return option.New("Copies", option.OneWord|option.Literal, option.RestartsAtTwo, "2",
		"Keeps the unit's named volumes on this many machines, so that it survives the loss of its own: see [replicated volumes](replication.md).",
		func(_ int, w option.Word) (int, error) {
			if n, err := strconv.Atoi(w.Text); err == nil && n >= 1 && n <= copiesMax {
				return n, nil
			}
			return 0, fmt.Errorf("it is a number from 1 to %d, which counts the copy that the unit uses", copiesMax)
		})
}
