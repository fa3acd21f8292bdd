package registry

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// PoolBtrfs is the value of FactPool on a machine that can have replicated volumes.
const PoolBtrfs = "btrfs"

// CopiesPort is the TCP port at which standbys receive snapshots.
const CopiesPort = 7427

// RepositoriesPrefix is followed by the hash of a [Repository]'s location.
const RepositoriesPrefix = "repositories/"

func DatasetKey(name string) string       { return DatasetsPrefix + name }
func CopiesOf(m MachineID) string         { return CopiesPrefix + string(m) + "/" }
func ReplicaOrdersOf(m MachineID) string  { return CopiesOf(m) + "orders/" }
func ReplicaReportsOf(m MachineID) string { return CopiesOf(m) + "reports/" }

// CutReplicaReport splits the part of a key that follows CopiesPrefix; false if it is not a report's.
func CutReplicaReport(rest string) (m MachineID, dataset string, ok bool) {
	id, dataset, ok := strings.Cut(rest, "/reports/")
	return MachineID(id), dataset, ok && id != "" && dataset != ""
}

// Members are the primary and the standbys.
func (d *Dataset) Members() []string {
	return append([]string{d.GetPrimary()}, d.GetStandbys()...)
}

// Machines are all that get the record as their order.
func (d *Dataset) Machines() []string {
	if d == nil {
		return nil
	}
	return slices.Concat(d.Members(), d.Dropped)
}

// InElection says that no machine may begin to write, and none takes a stream.
func (d *Dataset) InElection() bool {
	return d.GetPhase() == DatasetPhase_DATASET_ELECTING || d.GetPhase() == DatasetPhase_DATASET_RECOVERING
}

// HasData says whether the machine has anything that a unit could start from.
func (c *DatasetReplica) HasData() bool { return c.GetComplete() || c.GetLive() != nil }

// Compare orders terms; nil is before all others.
func (t *Term) Compare(other *Term) int {
	return cmp.Or(cmp.Compare(t.GetEpoch(), other.GetEpoch()), cmp.Compare(t.GetCount(), other.GetCount()))
}

// SnapshotID names a snapshot of a dataset on all machines. The zero value is before all others.
type SnapshotID struct {
	Epoch, Count, Sequence uint64
	// Nonce tells apart two snapshots that a primary took before and after its disk was set back.
	Nonce uint32
}

const snapshotFormat = "%d.%d.%d.%08x"

// String is empty for the zero value.
func (s SnapshotID) String() string {
	if s == (SnapshotID{}) {
		return ""
	}
	return fmt.Sprintf(snapshotFormat, s.Epoch, s.Count, s.Sequence, s.Nonce)
}

// ParseSnapshotID returns the zero value for text that String did not write.
func ParseSnapshotID(text string) (s SnapshotID) {
	if _, err := fmt.Sscanf(text, snapshotFormat, &s.Epoch, &s.Count, &s.Sequence, &s.Nonce); err != nil || s.String() != text {
		return SnapshotID{}
	}
	return s
}

// Term is the one in which the snapshot was taken.
func (s SnapshotID) Term() *Term { return &Term{Epoch: s.Epoch, Count: s.Count} }

// Compare orders snapshots by term and sequence number, never by a clock.
func (s SnapshotID) Compare(other SnapshotID) int {
	return cmp.Or(s.Term().Compare(other.Term()), cmp.Compare(s.Sequence, other.Sequence))
}

// Puts are the writes of a dataset's record, and of its machines' orders.
func (d *Dataset) Puts(name string) []Op {
	value := Encode(d)
	ops := []Op{{Key: DatasetKey(name), Value: value}}
	for _, id := range d.Machines() {
		ops = append(ops, Op{Key: ReplicaOrdersOf(MachineID(id)) + name, Value: value})
	}
	return ops
}

// WasSeenInThisBoot says that the copy can't have been reverted since its primary last saw it. It is
// false for a dataset without confirm=.
func (r *DatasetReplica) WasSeenInThisBoot() bool { return r.GetBoot() != "" && r.Boot == r.SeenBoot }
