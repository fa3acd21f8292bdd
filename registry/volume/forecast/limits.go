package forecast

import (
	"slices"

	"github.com/clusterd/clusterd/registry/volume/space"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

const quotasSlow = "quotas slow all volumes in the machine's pool"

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
	measured := phrase.Size(uint64(usedBytes)) + " of data at the last measurement"
	raise := "; raise DataMax= to " + sizeText(space.RoomyLimit(usedBytes)) + " or more"
	var cost string
	switch {
	case usedBytes >= is.limit:
		cost = " (with " + measured + ", all writes fail)" + raise + ", or delete data first"
	case hasGrown:
		cost = " (with " + measured + ", " + quotasSlow + ")" + raise + ", or delete data"
	case isNear:
		cost = " (with so small a limit, " + quotasSlow + ")" + raise + " to avoid that"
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
