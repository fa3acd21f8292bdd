package diskspace

import (
	"errors"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// onDisk gives a meter a disk of 1 GiB, on which something is kept that goes when it is asked for.
func onDisk(m *Meter, free *Amount, kept Amount) (asked *int) {
	asked = new(int)
	m.measure = func() (Disk, error) { return Disk{Size: Amount{1 << 30, 65536}, Free: *free}, nil }
	m.take = func(need Need) Answer {
		*asked++
		if !free.Plus(kept).Covers(need.Least) {
			return Answer{OutOfReach: true}
		}
		*free = free.Plus(kept)
		kept = Amount{}
		return Answer{}
	}
	return asked
}

func TestAMeterTakesRoomAheadOfItsWriter(t *testing.T) {
	const mib = 1 << 20
	for _, row := range []struct {
		name       string
		free, kept Amount
		files      int // of 4 KiB
		asks       int
		refusal    string
	}{
		{"a disk with room asks nobody", Amount{600 * mib, 60000}, Amount{}, 15000, 0, ""},
		{"bytes run out", Amount{280 * mib, 60000}, Amount{Bytes: 100 * mib}, 15000, 1, ""},
		{"inodes run out", Amount{600 * mib, 5000}, Amount{Inodes: 15000}, 15000, 1, ""},
		{"no bytes are kept", Amount{280 * mib, 60000}, Amount{}, 15000, 1, "256 MiB must stay free"},
		{"no inodes are kept", Amount{600 * mib, 900}, Amount{}, 15000, 1, "more files than the disk has inodes"},
	} {
		m := Client{}.MeterWithFloor(t.Context(), "")
		free := row.free
		asked := onDisk(m, &free, row.kept)
		var err error
		for i := 0; i < row.files && err == nil; i++ {
			err = m.Create()
			free = free.Minus(Amount{blockBytes, 1})
		}
		isRefused := errors.Is(err, unix.ENOSPC) && strings.Contains(err.Error(), row.refusal)
		if *asked != row.asks || isRefused != (row.refusal != "") {
			t.Errorf("%s: it has asked %d times, and ends with %v", row.name, *asked, err)
		}
	}
}

func TestAMeterWithoutAFloorRefusesNothing(t *testing.T) {
	m := Client{}.Meter(t.Context(), "")
	asked := onDisk(m, &Amount{}, Amount{})
	if err := errors.Join(m.Expect(1<<40), m.Write(1<<30), m.Create()); err != nil || *asked != 1 {
		t.Errorf("it has asked %d times, and ends with %v", *asked, err)
	}
}
