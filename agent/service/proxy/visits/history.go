package visits

import "github.com/clusterd/clusterd/registry/ingress/evidence"

const (
	historySets = 64
	historyWays = 4
	// halfLife is the number of requests after which all counts are halved, so that recent requests weigh most.
	halfLife = 2048
)

// history is how the old version has done lately. It has a fixed size: frequent requests replace rare ones.
type history struct {
	reads, writes evidence.Tally
	added         int
	entries       [historySets][historyWays]entry
}

// entry counts the requests with one fingerprint.
type entry struct {
	tag           uint32
	total, failed uint16
}

func tagOf(hash uint64) uint32 { return uint32(hash >> 32) }

func (h *history) of(isWrite bool) *evidence.Tally {
	if isWrite {
		return &h.writes
	}
	return &h.reads
}

func (h *history) tally(hash uint64) evidence.Tally {
	for _, e := range h.entries[hash%historySets] {
		if hash != 0 && e.tag == tagOf(hash) {
			return evidence.Tally{Total: int(e.total), Failed: int(e.failed)}
		}
	}
	return evidence.Tally{}
}

func (h *history) count(hash uint64, hasFailed bool) {
	if hash == 0 {
		return
	}
	set := &h.entries[hash%historySets]
	chosen := &set[0]
	for i := range set {
		if set[i].tag == tagOf(hash) {
			chosen = &set[i]
			break
		}
		if set[i].total < chosen.total {
			chosen = &set[i]
		}
	}
	if chosen.tag != tagOf(hash) {
		*chosen = entry{tag: tagOf(hash)}
	}
	chosen.total++
	if hasFailed {
		chosen.failed++
	}
}

// age is called once for each request.
func (h *history) age() {
	h.added++
	if h.added < halfLife {
		return
	}
	h.added = 0
	halve(&h.reads)
	halve(&h.writes)
	for set := range h.entries {
		for way := range h.entries[set] {
			e := &h.entries[set][way]
			e.total /= 2
			e.failed /= 2
		}
	}
}

// halve keeps a small tally, as that of the writes among many reads.
func halve(t *evidence.Tally) {
	const kept = 256
	if t.Total > kept {
		*t = evidence.Tally{Total: t.Total / 2, Failed: t.Failed / 2}
	}
}
