package confine

import (
	"strconv"

	"github.com/clusterd/clusterd/unit"
)

// The kinds of needs that use disks or repositories outside the set.
const (
	// Copies is the number of Copies=.
	Copies Kind = "copies"
	// Backup is the secret of a repository, a space, and the calendar.
	Backup Kind = "backup"
	// DataMax is the bytes of DataMax=.
	DataMax Kind = "data limit"
	// DataFree is the bytes of DataFree=.
	DataFree Kind = "reserved room"
)

// DataNeeds returns what a file with these options asks for its volumes.
func DataNeeds(f *unit.File, o *unit.Options) (needs []Need) {
	add := func(kind Kind, key, name string) {
		if v, said := f.Last("X-Cluster", key); said && v.Text != "" {
			needs = append(needs, Need{Claim: Claim{kind, name}, Line: v.Line})
		}
	}
	if o.Replication().Copies == 0 { // each of the keys implies one
		return nil
	}
	add(Copies, "Copies", strconv.Itoa(o.Replication().Copies))
	if !o.DeclinesBackup() {
		add(Backup, "Backup", o.Backup().Secret+" "+o.Backup().Calendar)
	}
	add(DataMax, "DataMax", strconv.FormatInt(o.DataMax(), 10))
	add(DataFree, "DataFree", strconv.FormatInt(o.DataFree(), 10))
	return needs
}
