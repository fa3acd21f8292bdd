package reclaim

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/linux/diskspace"
)

// candidate is an image that may go.
type candidate struct {
	ref    string // in the store
	name   string // with its digest, as the cluster is asked about it
	layers []image.Digest
	used   time.Time

	records  []string // of the cluster, which must give it up first
	isTarget bool     // of a rollback
}

// stock is what could give way on a disk.
type stock struct {
	caches     diskspace.Amount
	candidates []candidate // the first is to go first; rollback targets are last
	// layers has the sizes of those that nothing but candidates uses, or nothing at all.
	layers map[image.Digest]diskspace.Amount
	// leaving are the holders of images that the cluster no longer wants here, as after image rm.
	leaving []string
}

// without returns the stock in which some candidates must stay.
func (s stock) without(stays func(candidate) bool) stock {
	rest := stock{caches: s.caches, layers: map[image.Digest]diskspace.Amount{}}
	staying := map[image.Digest]bool{}
	for _, c := range s.candidates {
		if !stays(c) {
			rest.candidates = append(rest.candidates, c)
			continue
		}
		for _, id := range c.layers {
			staying[id] = true
		}
	}
	for id, size := range s.layers {
		if !staying[id] {
			rest.layers[id] = size
		}
	}
	return rest
}

// withoutLeftovers leaves out the caches, and the layers that nothing uses.
func (s stock) withoutLeftovers() stock {
	rest := stock{candidates: s.candidates, layers: map[image.Digest]diskspace.Amount{}}
	for _, c := range s.candidates {
		for _, id := range c.layers {
			rest.layers[id] = s.layers[id]
		}
	}
	return rest
}

// total is the space that is freed if all goes.
func (s stock) total() diskspace.Amount {
	sum := s.caches
	for _, size := range s.layers {
		sum = sum.Plus(size)
	}
	return sum
}

// choice is what gives way next.
type choice struct {
	images     []candidate
	frees      diskspace.Amount // with the caches, and the layers that nothing uses
	outOfReach bool
}

// choose decides what gives way to a need. It does no I/O. The unused images are chosen alone, so
// that the disk is measured again before a rollback target goes.
func choose(s stock, disk diskspace.Disk, need diskspace.Need) choice {
	available := disk.Available()
	if need.ForPool {
		available = disk.Free
	}
	reach := available.Plus(s.total())
	if !reach.Covers(need.Least) {
		return choice{outOfReach: true}
	}
	wanted := need.Wanted.Max(need.Least)
	if disk.Free.Covers(wanted) {
		return choice{}
	}
	unused := s.without(func(c candidate) bool { return c.isTarget }).first(wanted.Minus(disk.Free))
	if len(unused.images) > 0 || unused.frees != (diskspace.Amount{}) {
		return unused
	}
	if !need.SavesData {
		wanted.Bytes = goal(reach.Bytes, wanted.Bytes, disk.Last().Bytes, need.Least.Bytes)
		wanted.Inodes = goal(reach.Inodes, wanted.Inodes, disk.Last().Inodes, need.Least.Inodes)
	}
	return s.first(wanted.Minus(available))
}

// goal returns the free room for which rollback targets go: none is given up for a reserve that all of
// them could not restore. last is the smaller reserve of the running units.
func goal(reach, wanted, last, least int64) int64 {
	switch {
	case reach >= wanted:
		return wanted
	case reach >= last:
		return max(last, least)
	}
	return least
}

// first returns the first candidates that free an amount, or else all. It passes over a rollback
// target whose layers all stay.
func (s stock) first(lack diskspace.Amount) choice {
	users := map[image.Digest]int{}
	for _, c := range s.candidates {
		for _, id := range c.layers {
			users[id]++
		}
	}
	chosen := choice{frees: s.caches}
	for id, size := range s.layers {
		if users[id] == 0 {
			chosen.frees = chosen.frees.Plus(size)
		}
	}
	isLoose := func(id image.Digest) bool { return s.layers[id] != diskspace.Amount{} }
	for _, c := range s.candidates {
		if chosen.frees.Covers(lack) {
			break
		}
		if !slices.ContainsFunc(c.layers, isLoose) {
			continue
		}
		chosen.images = append(chosen.images, c)
		for _, id := range c.layers {
			users[id]--
			if users[id] == 0 {
				chosen.frees = chosen.frees.Plus(s.layers[id])
			}
		}
	}
	return chosen
}

// roomyAmount returns what should be free on a filling disk, or zero while it has space. Images are
// removed from 78 % of its bytes or inodes, until 72 %. The cluster reports a disk at 80 %.
func roomyAmount(disk diskspace.Disk) (free diskspace.Amount) {
	const fullPercent = 78
	const roomyPercent = 72
	available := disk.Available()
	if available.Bytes <= disk.Size.Bytes/100*(100-fullPercent) {
		free.Bytes = disk.Size.Bytes/100*(100-roomyPercent) - disk.LentBytes
	}
	if available.Inodes <= disk.Size.Inodes*(100-fullPercent)/100 {
		free.Inodes = disk.Size.Inodes * (100 - roomyPercent) / 100
	}
	return free
}
