package pool

import (
	"context"
	"fmt"
	"os/exec"
	"sync"

	"golang.org/x/sys/unix"
)

// Holes says whether this machine sends a punched hole as a hole, and whether it receives such
// streams. Otherwise the hole and the sparse region around it are sent as zeros.
func Holes() (sends, receives bool) { return holes() }

var holes = sync.OnceValues(func() (sends, receives bool) {
	var kernel unix.Utsname
	_ = unix.Uname(&kernel)                                    // an unknown version counts as an old one
	programs, _ := exec.Command("btrfs", "--version").Output() // likewise
	receives = atLeast(string(programs), "btrfs-progs v%d.%d", 6, 1)
	return receives && atLeast(unix.ByteSliceToString(kernel.Release[:]), "%d.%d", 6, 17), receives
})

func atLeast(text, format string, major, minor int) bool {
	var a, b int
	_, err := fmt.Sscanf(text, format, &a, &b)
	return err == nil && (a > major || a == major && b >= minor)
}

type holesKey struct{}

// WithHoles marks the context of a transfer at whose two ends [Holes] allows them, for [Send].
func WithHoles(ctx context.Context) context.Context { return context.WithValue(ctx, holesKey{}, true) }
