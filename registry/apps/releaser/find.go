package releaser

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/status"
)

// Find returns a release with its content.
func Find(
	p *status.Snapshot, set string, number uint64,
) (r *registry.Release, content *registry.ReleaseContent, err error) {
	record, _, err := apps.Read(p.View, set)
	if err != nil {
		return nil, nil, Unreadable(set, err)
	}
	i := slices.IndexFunc(record.Releases, func(r *registry.Release) bool { return r.Number == number })
	if i < 0 {
		return findQueued(p, set, record, number)
	}
	if content, err = apps.Content(p.View, record.Releases[i]); err != nil {
		return nil, nil, api.Conflict("application %s: %v", set, err)
	}
	addDigests(p, record.Releases[:i+1], content)
	return record.Releases[i], content, nil
}

// findQueued is Find for a release that has not begun.
func findQueued(
	p *status.Snapshot, set string, record *registry.Set, number uint64,
) (*registry.Release, *registry.ReleaseContent, error) {
	i := slices.IndexFunc(record.Queue, func(r *registry.Release) bool { return r.Number == number })
	if i < 0 {
		return nil, nil, api.NotFound("application %s: it has no release %d; see clusterctl history --set %[1]s", set, number)
	}
	if !apps.UnderWay(record.Queue[i]) {
		return nil, nil, api.Conflict("application %s: release %d never began, so its units are not kept; see clusterctl history --set %[1]s", set, number)
	}
	content, err := apps.Content(p.View, record.Queue[i])
	return record.Queue[i], content, err
}

// Unreadable is the error for an application whose record is damaged.
func Unreadable(set string, err error) error {
	return api.Conflict("application %s: %v; to start again: clusterctl destroy --set %[1]s", set, err)
}

// CheckNoPurge refuses to change a set that is being purged: its new units would get the data that is about to go.
// A purge whose last backup has failed has deleted no data, and ends if the set is applied again.
func CheckNoPurge(view registry.View, set string) error {
	key := registry.PurgeKey(set)
	_, isPurged := view.Get(key)
	if isPurged && registry.Lookup[registry.Purge](view, key).GetBackupFailedUnixMs() == 0 {
		return api.Conflict("application %s: it is being purged; choose another name, or wait for that: clusterctl destroy --set %[1]s --purge", set)
	}
	return nil
}
