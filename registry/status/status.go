package status

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress/exposure"
	"github.com/clusterd/clusterd/unit"
)

var TargetWords = map[registry.Target]string{
	registry.Target_INACTIVE: api.TargetInactive,
	registry.Target_LOADED:   api.TargetLoaded,
	registry.Target_LAUNCHED: api.TargetLaunched,
	registry.Target_GONE:     api.TargetGone,
}

// ParseTarget reads a word of Change.Target.
func ParseTarget(word string) (registry.Target, bool) {
	for t, w := range TargetWords {
		if w == word {
			return t, true
		}
	}
	return registry.Target_TARGET_UNSPECIFIED, false
}

// Snapshot is the cluster as one view of the cluster store shows it at one time. It knows the machines
// and their presence, reads no clock and does no I/O. It caches what it has looked up, so View and
// Files must not be replaced, and only the methods that say so are safe for concurrent use.
type Snapshot struct {
	View   registry.View
	Files  *Files
	Now    time.Time
	Health Health
	Stale  time.Duration // how old the view is, if the cluster store doesn't respond
	Notice string        // what operators should know of the cluster store
	Leader registry.MachineID

	UnitRecords UnitRecords
	Apps        Apps
	Secrets     Secrets
	Images      Images

	lookup    sync.Mutex                      // guards machines and hostnames
	machines  map[registry.MachineID]*Machine // caches Machine
	hostnames map[string]int                  // caches how many machines have each host name

	loaded     []registry.MachineID                 // caches MachinesWithUnits
	mostSilent *bool                                // caches OutOfTouch
	grants     map[registry.MachineID]machineGrants // caches grantsOf
	site       atomic.Pointer[exposure.Site]        // caches Site
}

// New returns a snapshot of view. Without files, it parses each unit file that it is asked about anew.
func New(view registry.View, files *Files, h Health, now time.Time) *Snapshot {
	if files == nil {
		files = NewFiles()
	}
	if h.Seen == nil {
		h.Timeouts = Timeouts{Grace: DeadAfter, Settle: Settle, AwayLimit: AwayLimit}
		h.Seen = func(_ registry.MachineID, living bool, _ registry.Revision) Presence {
			return Presence{Living: living, Missing: now}
		}
	}
	p := &Snapshot{View: view, Files: files, Now: now, Health: h, machines: map[registry.MachineID]*Machine{}}
	p.UnitRecords = UnitRecords{view: view, files: files}
	p.Apps = Apps{view: view, units: &p.UnitRecords}
	p.Secrets = Secrets{view: view, files: files, units: &p.UnitRecords}
	p.Images = Images{view: view, units: &p.UnitRecords}
	p.Leader = registry.MachineID(registry.Lookup[registry.Leader](view, registry.LeaderKey).GetMachine())
	return p
}

// Record returns the record of a key. If there is none, its Key is empty.
func (p *Snapshot) Record(key string) registry.Record {
	rec, _ := p.View.Get(key)
	return rec
}

// UnknownUnit is the error for a unit that was never submitted.
func UnknownUnit(name unit.Name) error {
	return api.NoSuchUnit.Errorf("%s: not in the cluster store; submit it first: clusterctl submit %s", name, name)
}
