package forecast

import (
	"slices"

	"github.com/clusterd/clusterd/registry/status/phrase"
	"github.com/clusterd/clusterd/registry/volume/space"
)

const quotasSlow = "quotas slow random writes in the machine's whole pool"

// compareLimits names a new limit. It warns if that turns quotas on, or if the data has grown so
// far since the limit was set.
func (f *forecast) compareLimits(name string, was, is volume) {
	if !is.shared {
		return
	}
	if is.limit == 0 {
		if was.limit != 0 {
			f.add(remark("limit", "@@ is", "@@ are", " no longer limited by DataMax="), name)
		}
		return
	}
	var usedBytes int64
	for _, other := range is.together {
		usedBytes += f.Stored[other].Bytes
	}
	quotasFrom := space.Slack(is.limit, 0, false)
	isNear := usedBytes >= quotasFrom
	hasGrown := isNear && quotasFrom > 0
	isChanged := slices.ContainsFunc(is.users, func(u Unit) bool { return f.Changed[u.Name] })
	if was.limit == is.limit && !(hasGrown && isChanged) {
		return
	}
	var cost string
	switch {
	case hasGrown:
		cost = " (with " + phrase.Size(uint64(usedBytes)) + " of data, " + quotasSlow + "); raise DataMax=, or delete data"
	case isNear:
		cost = " (with so small a limit, " + quotasSlow + "); to avoid that, allow over 2G more than the data needs"
	default:
		cost = " (above " + phrase.Size(uint64(quotasFrom)) + ", " + quotasSlow + ")"
	}
	size := sizeText(is.limit)
	found := finding{kind: "limit", warning: isNear, apart: is.together[0]}
	found.one = "@@ is limited to " + size + cost
	found.several = "@@ are limited to " + size + " together" + cost
	if f.volumes[found] == nil {
		f.add(found, is.together...)
	}
}
