package replica

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// A service that hangs can't take back that standbys are in sync, and the leader would promote them
// however much the units have written since. So that part of a report lapses. So does a
// standby's word that it hears the primary, which keeps an election from beginning.

// lapsed returns the datasets for which it has, and when the next one will; zero: none will.
func (h *Hook) lapsed() (names []string, next time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for name, o := range h.orders {
		holds := o.Primary == string(h.env.Machine) && len(o.Standbys) > 0
		if !holds && !slices.Contains(o.GetGrant().GetGrantors(), string(h.env.Machine)) {
			continue
		}
		if h.reports == nil && h.inSyncUntil[name].IsZero() { // the registry may have the report of an earlier process
			h.inSyncUntil[name] = time.Now().Add(time.Duration(o.MaxLossMs) * time.Millisecond)
		}
		switch until := h.inSyncUntil[name]; {
		case until.IsZero():
		case !time.Now().Before(until):
			names = append(names, name)
		case next.IsZero() || until.Before(next):
			next = until
		}
	}
	return names, next
}

// withoutInSync leaves the report of a broken pool as it is: nothing writes to that.
func withoutInSync(report []byte) []byte {
	r, err := registry.Decode[registry.DatasetReplica](registry.Record{Value: report})
	if err != nil || r.Broken != "" {
		return report
	}
	if !r.HasHungDisk() { // a standby falls no further behind a disk that takes no write
		r.InSync = nil
	}
	r.CaughtUp = ""
	r.HearsPrimary = false
	return registry.Encode(r)
}
