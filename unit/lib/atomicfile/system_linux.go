package atomicfile

import "golang.org/x/sys/unix"

func syncfs(fd int) error { return unix.Syncfs(fd) }

// Exchange swaps two names in one step. It syncs nothing.
func Exchange(a, b string) error {
	return unix.Renameat2(unix.AT_FDCWD, a, unix.AT_FDCWD, b, unix.RENAME_EXCHANGE)
}
