package main

import (
	"fmt"
	"strconv"

	"golang.org/x/sys/unix"
)

// keepOpen replaces an input that is /dev/null by one on which a shell waits forever. No process
// stays beside a unit's container to hold a pipe's other end, so the one descriptor is both ends.
func keepOpen(input int) error {
	var st unix.Stat_t
	if err := unix.Fstat(input, &st); err != nil || st.Rdev != unix.Mkdev(1, 3) {
		return err
	}
	var ends [2]int
	if err := unix.Pipe2(ends[:], unix.O_CLOEXEC); err != nil {
		return fmt.Errorf("keep standard input open: %w", err)
	}
	defer unix.Close(ends[0])
	defer unix.Close(ends[1])
	both, err := unix.Open("/proc/self/fd/"+strconv.Itoa(ends[0]), unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("keep standard input open: %w", err)
	}
	defer unix.Close(both)
	if err := unix.Fchmod(both, 0o666); err != nil { // so that the container's user can open /dev/stdin
		return fmt.Errorf("keep standard input open: %w", err)
	}
	return unix.Dup3(both, input, 0)
}
