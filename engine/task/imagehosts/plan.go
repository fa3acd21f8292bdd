package imagehosts

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

const (
	// ReplaceAfter is how long an image host may be out of reach before another machine gets a copy.
	ReplaceAfter = 30 * time.Second
	// failingMax is how many more machines are tried while image hosts fail to get an image.
	failingMax = 2
)

// Change is one transaction.
type Change struct {
	Precondition registry.Precondition // of the image's record
	Ops          []registry.Op
	Note         string // for the log; empty: nothing
	Image        string
}

// State is what a plan is made from.
type State struct {
	*status.Snapshot
	// Users is the result of [images.Users] for this snapshot; nil: it was not computed, and no record is removed.
	Users map[string][]unit.Name
	// Silent says for how long a machine has been out of reach.
	Silent func(registry.MachineID) time.Duration
}

// Plan returns the changes that are due. It does no I/O and reads no clock.
func Plan(s State) (changes []Change) {
	all, orphans := images.WithMachines(s.View)
	for _, key := range orphans {
		m, id, isOrder := registry.CutImageKey(key[len(registry.ImageMachinesPrefix):])
		if isOrder || s.isUnregistered(m) { // a machine withdraws its own reports
			changes = append(changes, Change{Precondition: registry.Precondition{Key: registry.ImageKey(id)}, Ops: []registry.Op{{Delete: registry.Single(key)}}})
		}
	}
	for _, r := range all {
		c := Change{Precondition: registry.Precondition{Key: registry.ImageKey(r.ID), Modified: r.Modified},
			Image: r.Ref.Familiar()}
		if c.Ops, c.Note = s.age(r); c.Ops != nil {
			changes = append(changes, c)
			continue
		}
		wanted := s.imageHosts(all, r)
		for _, m := range wanted {
			if !proto.Equal(r.Orders[m], r.Order()) {
				c.Ops = append(c.Ops, registry.Op{Key: registry.ImageOrdersOf(m) + r.ID, Value: registry.Encode(r.Order())})
			}
		}
		for _, m := range r.Machines() {
			if _, stays := slices.BinarySearch(wanted, m); !stays {
				c.Ops = append(c.Ops, registry.Op{Delete: registry.Single(registry.ImageOrdersOf(m) + r.ID)})
			}
		}
		for ops := range slices.Chunk(c.Ops, registry.OpsMin-2) {
			changes = append(changes, Change{Precondition: c.Precondition, Ops: ops})
		}
	}
	return changes
}

func (s State) isUnregistered(m registry.MachineID) bool {
	_, registered := s.View.Get(registry.MachineKey(m))
	return !registered
}

// isRemoved needs the mark of a removal. The machine that has restored a backup has its orders
// before it registers, and would delete the only copies of the images if they were withdrawn.
func (s State) isRemoved(m registry.MachineID) bool {
	_, marked := s.View.Get(registry.RemovedKey(m))
	return marked && s.isUnregistered(m)
}

// age notes when an image has come into use or out of it, and removes one whose time is up.
func (s State) age(r *images.Record) (ops []registry.Op, note string) {
	_, used := s.Users[r.ID]
	next := proto.CloneOf(r.Image)
	switch {
	case s.Users == nil, used && r.UnusedUnixMs == 0:
		return nil, ""
	case used:
		next.UnusedUnixMs = 0
	case r.UnusedUnixMs == 0:
		next.UnusedUnixMs = s.Now.UnixMilli()
	case s.Now.Before(r.Expires()):
		return nil, ""
	default:
		return []registry.Op{{Delete: registry.Single(registry.ImageKey(r.ID))}}, "unused image removed"
	}
	return []registry.Op{{Key: registry.ImageKey(r.ID), Value: registry.Encode(next)}}, ""
}

// imageHosts returns the machines that are to have an order, sorted.
func (s State) imageHosts(all []*images.Record, r *images.Record) (wanted []registry.MachineID) {
	if !r.IsPushed() {
		for _, m := range r.AheadOn {
			wanted = append(wanted, registry.MachineID(m))
		}
		return slices.DeleteFunc(slices.Sorted(slices.Values(wanted)), s.isUnregistered)
	}
	var good []registry.MachineID
	counted, failing := 0, 0
	wanted = slices.DeleteFunc(r.Machines(), s.isRemoved)
	for _, m := range wanted {
		switch fit := images.CanKeep(s.Snapshot, m, r.Architecture); {
		case fit && r.Has(m):
			good, counted = append(good, m), counted+1
		case fit && r.Reports[m].GetProblem() != "":
			failing++
		case fit, !s.Machine(m).Reachable() && s.Silent(m) < ReplaceAfter:
			counted++
		}
	}
	if len(good) >= int(r.Copies) {
		return good[:r.Copies]
	}
	missing := min(int(r.Copies), int(r.Copies)+failingMax-failing) - counted
	if missing <= 0 {
		return wanted
	}
	others := slices.DeleteFunc(images.ImageHosts(s.Snapshot, all, r.Ref, r.Architecture), func(m registry.MachineID) bool { return slices.Contains(wanted, m) })
	return slices.Sorted(slices.Values(append(wanted, others[:min(missing, len(others))]...)))
}
