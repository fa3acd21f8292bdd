package fence

import (
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"time"

	"github.com/clusterd/clusterd/unit"
)

// Leases are the files that say until when granted units may run. The [Switch] writes the registry's
// deadlines, and the service that replicates volumes writes the standbys' promises.
type Leases struct {
	Disk  Disk
	Dir   string
	Clock func() (Moment, error)
}

// LeasesIn are those of this machine's switch in dir.
func LeasesIn(dir string) Leases { return Leases{realDisk{}, dir, Now} }

// Grant is what the standbys of one dataset allow a unit.
type Grant struct {
	Unit  unit.Name
	Until Moment // the end of the earliest of their promises; 0: one has made none
	// None says that the dataset has no grantors, so that the times of Fencing=lease apply.
	None bool
}

const (
	untilFile  = "until"
	grantsFile = "grants"
	noGrantors = -1
)

// Publish replaces all grants.
func (l Leases) Publish(grants []Grant) error {
	var text strings.Builder
	for _, g := range grants {
		until := int64(time.Duration(g.Until) / hundredth)
		if g.None {
			until = noGrantors
		}
		fmt.Fprintln(&text, g.Unit, until)
	}
	if err := l.Disk.Replace(filepath.Join(l.Dir, grantsFile), text.String()); err != nil {
		return fmt.Errorf("set the deadlines of units with replicated volumes: %w", err)
	}
	return nil
}

// Deadlines are [Leases] at one moment.
type Deadlines struct {
	long, short Moment // the registry's
	grants      map[unit.Name][]Grant
}

// Read takes what it can't read as no lease.
func (l Leases) Read() Deadlines {
	d := Deadlines{grants: map[unit.Name][]Grant{}}
	var long, lease, short int64
	text, _ := l.Disk.Read(filepath.Join(l.Dir, untilFile))
	_, _ = fmt.Sscanf(text, "%d %x %d", &long, &lease, &short) // a missing deadline stays zero
	d.long, d.short = fromHundredths(long), fromHundredths(short)
	text, _ = l.Disk.Read(filepath.Join(l.Dir, grantsFile))
	for line := range strings.Lines(text) {
		var name unit.Name
		var until int64
		if _, err := fmt.Sscan(line, &name, &until); err == nil {
			d.grants[name] = append(d.grants[name], Grant{name, fromHundredths(until), until == noGrantors})
		}
	}
	return d
}

func fromHundredths(n int64) Moment { return Moment(time.Duration(n) * hundredth) }

// Of returns until when a granted unit may run. It needs a lease for each of its datasets. One that
// no grant names has the short deadline, because the leader may count on that.
func (d Deadlines) Of(u unit.Name) Moment {
	if len(d.grants[u]) == 0 {
		return d.short
	}
	earliest := Moment(math.MaxInt64)
	for _, g := range d.grants[u] {
		if g.None {
			earliest = min(earliest, d.long)
		} else {
			earliest = min(earliest, max(d.short, g.Until))
		}
	}
	return earliest
}

// Holds says whether a granted unit may run at this moment.
func (l Leases) Holds(u unit.Name) bool {
	deadline := l.Read().Of(u)
	now, err := l.Clock()
	return err == nil && now < deadline
}
