package diskspace

import (
	"context"
	"fmt"

	"golang.org/x/sys/unix"
)

const (
	// A meter looks at the disk again after stepBytes or stepInodes.
	stepBytes  = 8 << 20
	stepInodes = 256
	// blockBytes is what a new file costs besides its content, at most.
	blockBytes = 4096
	// floorBytes stay free on a disk that receives an image, for the units that are running.
	floorBytes = 256 << 20
)

// Meter takes space ahead of one writer. A nil Meter does nothing.
type Meter struct {
	take    func(Need) Answer
	measure func() (Disk, error)
	dir     string
	floor   func(Disk) Amount // what the writer must leave free; nil: it may fill the disk

	credit   Amount // may be written before the next look
	isInVain bool   // the writer's need is out of reach
}

// Meter returns a meter for writes below dir, which refuses none. It is of use until ctx ends.
func (c Client) Meter(ctx context.Context, dir string) *Meter {
	return &Meter{
		take:    func(need Need) Answer { return c.Take(ctx, need) },
		measure: func() (Disk, error) { return Measure(dir) },
		dir:     dir,
	}
}

// MeterWithFloor is Meter for an image from the cluster, which is refused before it fills the disk.
// A deployer's push also leaves the pool its room, or the pool would take it from other sets.
func (c Client) MeterWithFloor(ctx context.Context, dir string) *Meter {
	m := c.Meter(ctx, dir)
	m.floor = func(d Disk) Amount {
		floor := Amount{floorBytes, 2 * d.Last().Inodes}
		if len(c.Sets) > 0 {
			floor.Bytes = max(floor.Bytes, d.forPool())
		}
		return floor
	}
	return m
}

// Expect says that at least so many bytes will follow. If they can't fit, nothing is given up for them.
func (m *Meter) Expect(bytes int64) error {
	if m == nil {
		return nil
	}
	return m.look(Amount{Bytes: bytes})
}

// Write is called before so many bytes are written.
func (m *Meter) Write(bytes int64) error { return m.spend(Amount{Bytes: bytes}) }

// Create is called before a file or a directory is made.
func (m *Meter) Create() error { return m.spend(Amount{blockBytes, 1}) }

func (m *Meter) spend(next Amount) error {
	if m == nil {
		return nil
	}
	if !m.credit.Covers(next) {
		if err := m.look(next); err != nil {
			return err
		}
	}
	m.credit = m.credit.Minus(next)
	return nil
}

// look makes sure of the space for the next write, and renews the credit. The error wraps ENOSPC.
func (m *Meter) look(next Amount) error {
	disk, err := m.measure()
	if err != nil {
		return err
	}
	var floor Amount
	if m.floor != nil {
		floor = m.floor(disk)
	}
	step := Amount{stepBytes, stepInodes}
	ahead := next.Max(step)
	need := Need{Dir: m.dir, Least: floor.Plus(ahead), Wanted: floor.Max(disk.Reserve()).Plus(ahead)}
	var answer Answer
	if !disk.Free.Covers(need.Wanted) && !m.isInVain {
		answer = m.take(need)
		m.isInVain = answer.OutOfReach
		if disk, err = m.measure(); err != nil {
			return err
		}
	}
	m.credit = step
	if m.floor == nil {
		return nil
	}
	return refusal(disk.Available(), next, floor, answer.Problem)
}

// refusal returns nil if the next write leaves the floor free.
func refusal(available, next, floor Amount, problem string) error {
	if problem == "" {
		problem = "nothing else that is kept there can give way to it"
	}
	switch left := available.Minus(next); {
	case left.Bytes < floor.Bytes:
		return fmt.Errorf("%w: it needs %d MiB more than the disk has, where %d MiB must stay free; %s",
			unix.ENOSPC, (floor.Bytes-left.Bytes)>>20+1, floor.Bytes>>20, problem)
	case left.Inodes < floor.Inodes:
		return fmt.Errorf("%w: it has more files than the disk has inodes, of which %d must stay free; %s",
			unix.ENOSPC, floor.Inodes, problem)
	}
	return nil
}
