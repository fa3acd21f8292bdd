package registry

import "slices"

// Cut splits r where one kind of record ends and the next begins, so that no
// part has to hold all kinds.
func (r Range) Cut() []Range {
	kinds := []string{
		AlivePrefix, AssignmentsPrefix, ClusterPrefix, FilesPrefix, LossesPrefix, MachinesPrefix, ObservedPrefix,
		PendingPrefix, SecretsPrefix, SettingsPrefix, TokensPrefix, UnitsPrefix, VolumesPrefix,
	}
	return r.cutAt(slices.Values(kinds))
}

// SplitAfter splits the rest of r, after a first part from the key first to the key
// last was read. It guesses that the keys continue as they began: where those read
// had a letter or digit, others have the next one. Parts near those already read
// are just as small, and parts further on are larger. Their real size only shows
// when they are read.
func (r Range) SplitAfter(first, last string) []Range {
	rest := Range{From: last + "\x00", To: r.To}
	shared := 0
	for shared < len(first) && shared < len(last) && first[shared] == last[shared] {
		shared++
	}
	return rest.cutAt(func(yield func(string) bool) {
		for at := min(shared, len(last)-1); at >= 0; at-- {
			for next := int(last[at]) + 1; next <= 0xff; next++ {
				if (next == int(last[at])+1 || begins(byte(next), last[at])) && !yield(last[:at]+string([]byte{byte(next)})) {
					return
				}
			}
		}
	})
}

// begins says whether names are likely to go on with next where others have b.
func begins(next, b byte) bool {
	switch {
	case '0' <= next && next <= '9', 'a' <= next && next <= 'g': // 0 to f are digits, too
		return true
	case 'A' <= next && next <= 'Z':
		return b >= 'A' || next == 'A'
	case 'g' < next && next <= 'z'+1:
		return b >= 'a'
	}
	return false
}

// cutAt splits r at keys, which must be ascending. Keys outside r are skipped.
func (r Range) cutAt(keys func(func(string) bool)) []Range {
	var parts []Range
	for key := range keys {
		if r.To == "" || key >= r.To {
			break
		}
		if key > r.From {
			parts = append(parts, Range{From: r.From, To: key})
			r.From = key
		}
	}
	return append(parts, r)
}
