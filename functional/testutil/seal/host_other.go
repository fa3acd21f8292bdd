//go:build !linux

package seal

// hideHost does nothing: clusterd and labs run only on Linux.
func hideHost() error { return nil }
