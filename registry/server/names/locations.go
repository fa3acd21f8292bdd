package names

import (
	"hash/maphash"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// locations knows which machines have records of each unit, so that no unit has to be searched
// for on all machines. There may be a million units, so it stores the hashes of their names,
// in about 30 bytes each. It may list a machine too many, but never one too few.
type locations struct {
	seed     maphash.Seed
	machines []registry.MachineID // by number
	numbers  map[registry.MachineID]uint32
	one      map[uint64]uint32
	several  map[uint64][]uint32 // of units that are on several
}

func newLocations() locations {
	return locations{seed: maphash.MakeSeed(), numbers: map[registry.MachineID]uint32{}, one: map[uint64]uint32{}, several: map[uint64][]uint32{}}
}

// update records a change of a unit's record on a machine; view already has that change.
func (s *locations) update(name unit.Name, m registry.MachineID, deleted bool, view registry.View) {
	key := maphash.String(s.seed, string(name))
	number, known := s.numbers[m]
	if !known {
		number = uint32(len(s.machines))
		s.machines, s.numbers[m] = append(s.machines, m), number
	}
	one, has := s.one[key]
	if !deleted {
		if !has {
			s.one[key] = number
		} else if one != number && !slices.Contains(s.several[key], number) {
			s.several[key] = append(s.several[key], number)
		}
		return
	}
	_, assigned := view.Get(registry.AssignmentKey(m, name))
	_, observed := view.Get(registry.ObservedKey(m, name))
	if assigned || observed || !has {
		return
	}
	left := slices.DeleteFunc(append(s.several[key], one), func(n uint32) bool { return n == number })
	delete(s.one, key)
	delete(s.several, key)
	if len(left) > 0 {
		s.one[key] = left[0]
	}
	if len(left) > 1 {
		s.several[key] = left[1:]
	}
}

// on are the machines that have records of a unit.
func (s *locations) on(name unit.Name) (on []registry.MachineID) {
	key := maphash.String(s.seed, string(name))
	if one, ok := s.one[key]; ok {
		on = append(on, s.machines[one])
	}
	for _, number := range s.several[key] {
		on = append(on, s.machines[number])
	}
	return on
}
