package space

import (
	"cmp"
	"slices"
)

// Claim is the DataMax= of one unit, and the volumes that the unit uses.
type Claim struct {
	Volumes []string
	Bytes   int64 // 0: the unit sets no limit
}

// Limit returns the limit for all volumes of a dataset together; 0: there is none. Of claims for
// the same volumes, the smallest counts. Those for different volumes add up: the small limit of a
// log must not become that of its database.
func Limit(claims []Claim) (bytes int64) {
	claims = slices.DeleteFunc(slices.Clone(claims), func(c Claim) bool { return c.Bytes == 0 })
	slices.SortFunc(claims, func(a, b Claim) int {
		return cmp.Or(cmp.Compare(a.Bytes, b.Bytes), slices.Compare(a.Volumes, b.Volumes))
	})
	var covered []string
	for _, c := range claims {
		switch {
		case bytes > 0 && containsAll(covered, c.Volumes):
			if containsAll(c.Volumes, covered) {
				bytes = min(bytes, c.Bytes)
			}
		case containsAll(c.Volumes, covered):
			bytes = c.Bytes
		default:
			bytes += c.Bytes
		}
		covered = append(covered, c.Volumes...)
	}
	return bytes
}

func containsAll(all, some []string) bool {
	return !slices.ContainsFunc(some, func(volume string) bool { return !slices.Contains(all, volume) })
}

// Slack is how much data may grow before the kernel has to enforce its limit. Quotas slow the whole
// pool, so they stay off while it is positive. Once they are on, it is less, or they would come and go.
func Slack(limitBytes, usedBytes int64, enforced bool) int64 {
	margin := max(2<<30, limitBytes/20)
	if enforced {
		margin += margin / 4
	}
	return limitBytes - margin - usedBytes
}

// RoomyLimit is the least limit in whole GiB under which quotas go off for so much data.
func RoomyLimit(usedBytes int64) int64 {
	const gib = 1 << 30
	limitBytes := usedBytes / gib * gib
	for Slack(limitBytes, usedBytes, true) <= 0 {
		limitBytes += gib
	}
	return limitBytes
}

// AtLimit says that writes fail, or are about to. was is the last result, which doesn't change for
// a few bytes.
func AtLimit(limitBytes, usedBytes int64, was bool) bool {
	margin := max(2<<20, limitBytes/20)
	if was {
		margin *= 2
	}
	return usedBytes >= limitBytes-margin
}
