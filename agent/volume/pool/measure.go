package pool

import (
	"context"
	"errors"
	"io/fs"
	"maps"
)

// Usage is what one of a list of subvolumes takes.
type Usage struct {
	AddedBytes    int64 // of data that no subvolume before it has
	OwnBytes      int64 // of data that no other has
	MetadataBytes int64 // an estimate, with what it shares
}

// Measure reads the metadata of subvolumes, and needs no quotas. One that doesn't exist takes
// nothing, and neither do writes that are still in the page cache.
func Measure(ctx context.Context, paths ...string) ([]Usage, error) {
	all, seen := make([]Usage, len(paths)), newSample()
	for n, path := range paths {
		f, _, err := openSubvolume(path)
		if err == nil {
			err = search(f, query{last: lastInode}, func(i item) bool {
				const keyBytes, extentBytes, kindAt, addressAt, sizeAt, inline = 25, 53, 20, 21, 29, 0
				all[n].MetadataBytes += int64(keyBytes+len(i.data)) * 3 / 2 // blocks are two thirds full
				if i.kind == extentItem && len(i.data) == extentBytes && i.data[kindAt] != inline {
					seen.add(n, i.uint64At(addressAt), int64(i.uint64At(sizeAt)))
				}
				return ctx.Err() == nil
			})
			f.Close()
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	seen.sum(all)
	return all, ctx.Err()
}

// extentsMax bounds the memory of a measurement to about 20 MiB.
const extentsMax = 1 << 18

// sample has all extents of at least unitBytes. A smaller one is in it with a probability in
// proportion to its size, and then counts as unitBytes.
type sample struct {
	extents   map[uint64]extent // by address
	unitBytes int64
}

type extent struct {
	bytes  int64
	first  int32 // the subvolume
	shared bool
}

func newSample() *sample { return &sample{extents: map[uint64]extent{}, unitBytes: 4096} }

func (s *sample) omits(address uint64, e extent) bool {
	hash := address * 0x9e3779b97f4a7c15
	hash = (hash ^ hash>>32) * 0xbf58476d1ce4e5b9
	return float64(e.bytes) <= float64(s.unitBytes)*float64(hash>>11)/(1<<53)
}

func (s *sample) add(subvolume int, address uint64, bytes int64) {
	e := extent{bytes: bytes, first: int32(subvolume)}
	if s.omits(address, e) {
		return
	}
	if had, has := s.extents[address]; has {
		e.first, e.shared = had.first, had.first != e.first
	}
	for s.extents[address] = e; len(s.extents) > extentsMax; {
		s.unitBytes *= 2
		maps.DeleteFunc(s.extents, s.omits)
	}
}

func (s *sample) sum(all []Usage) {
	for _, e := range s.extents {
		bytes := max(e.bytes, s.unitBytes)
		if all[e.first].AddedBytes += bytes; !e.shared {
			all[e.first].OwnBytes += bytes
		}
	}
}
