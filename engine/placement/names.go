package placement

import (
	"hash/maphash"
	"iter"
	"runtime"
	"slices"

	"github.com/clusterd/clusterd/unit"
)

// names finds units by name: a hash table with open addressing that holds only
// pointers, since the members have the names. A map would take three times the
// memory, at a million units. Each pointer is stored with a part of the name's
// hash, so that other units that are met on the way need not be fetched from
// memory, not even when the table grows: that is what takes the time.
type names struct {
	seed   maphash.Seed
	slots  []*member // a power of two, at most three quarters used
	hashes []uint32
	n      int
}

func newNames() names {
	return names{seed: maphash.MakeSeed(), slots: make([]*member, 16), hashes: make([]uint32, 16)}
}

// hash is never 0, which marks an empty slot.
func (t *names) hash(name unit.Name) uint32 {
	return uint32(maphash.String(t.seed, string(name))) | 1<<31
}

// at is the slot of a name, or the empty one where it would be.
func (t *names) at(name unit.Name) (slot int, found bool) {
	h, mask := t.hash(name), len(t.slots)-1
	for i := int(h) & mask; ; i = (i + 1) & mask {
		if t.hashes[i] == 0 || t.hashes[i] == h && t.slots[i].name == name {
			return i, t.hashes[i] != 0
		}
	}
}

func (t *names) get(name unit.Name) *member {
	if i, found := t.at(name); found {
		return t.slots[i]
	}
	return nil
}

// warm brings what get reads for some names into the processor's cache. get waits for memory four
// times in a row; here these waits overlap for all names.
func (t *names) warm(some []unit.Name) {
	const atOnce = 64
	var hashes [atOnce]uint32
	var found [atOnce]*member
	mask, read := len(t.slots)-1, 0
	for part := range slices.Chunk(some, atOnce) {
		for i, name := range part {
			hashes[i] = t.hash(name)
		}
		for i, h := range hashes[:len(part)] {
			found[i] = t.slots[int(h)&mask]
			read += int(t.hashes[int(h)&mask])
		}
		for i, h := range hashes[:len(part)] {
			at := int(h) & mask
			for t.hashes[at] != 0 && t.hashes[at] != h {
				at = (at + 1) & mask
			}
			found[i] = t.slots[at]
		}
		for _, u := range found[:len(part)] {
			if u != nil && u.name != "" && u.more == nil {
				read += int(u.name[0])
			}
		}
	}
	runtime.KeepAlive(read)
}

// add adds a unit whose name is not in the table.
func (t *names) add(u *member) {
	if 4*(t.n+1) > 3*len(t.slots) {
		slots, hashes := t.slots, t.hashes
		t.slots, t.hashes = make([]*member, 2*len(slots)), make([]uint32, 2*len(slots))
		for i, v := range slots {
			if v != nil {
				t.set(v, hashes[i])
			}
		}
	}
	t.set(u, t.hash(u.name))
	t.n++
}

func (t *names) set(u *member, h uint32) {
	mask := len(t.slots) - 1
	i := int(h) & mask
	for t.hashes[i] != 0 {
		i = (i + 1) & mask
	}
	t.slots[i], t.hashes[i] = u, h
}

// remove takes a name out, and moves up the entries that were further from
// their start because it was there.
func (t *names) remove(name unit.Name) {
	i, found := t.at(name)
	if !found {
		return
	}
	t.n--
	mask := len(t.slots) - 1
	for next := (i + 1) & mask; t.hashes[next] != 0; next = (next + 1) & mask {
		if start := int(t.hashes[next]) & mask; (next-start)&mask >= (next-i)&mask {
			t.slots[i], t.hashes[i] = t.slots[next], t.hashes[next]
			i = next
		}
	}
	t.slots[i], t.hashes[i] = nil, 0
}

// all yields the units, in no order.
func (t *names) all() iter.Seq[*member] {
	return func(yield func(*member) bool) {
		for _, u := range t.slots {
			if u != nil && !yield(u) {
				return
			}
		}
	}
}
