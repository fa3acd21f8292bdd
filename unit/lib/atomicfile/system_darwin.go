package atomicfile

import "golang.org/x/sys/unix"

// syncfs syncs all file systems: macOS has no syncfs(2).
func syncfs(int) error { return unix.Sync() }

// Exchange swaps two names in one step. It syncs nothing.
func Exchange(a, b string) error { return unix.RenamexNp(a, b, unix.RENAME_SWAP) }
