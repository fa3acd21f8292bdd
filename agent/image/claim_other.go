//go:build !linux

package image

// Only machines of a cluster evict images, so other systems need no claims.

func (l *fileLock) lockBytes(int16, int64, int64, bool) error { return nil }

func (l *fileLock) isByteLocked(int64) bool { return false }
