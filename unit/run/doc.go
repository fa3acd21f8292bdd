// Package run knows how docker and podman write what a container is asked for:
// the values of the flags of their run. nsrun reads them when a container starts
// and package unit/container in a unit's file, so both accept the same values, and
// refuse others with the same message.
//
// It also has the one judgement of what a container may never be given
// ([CheckSource], [CheckTarget]): a unit is refused when it is written, not when
// it starts.
//
// Errors have the form "cause; fix". The package is pure, looks at no machine and
// imports almost nothing, to keep nsrun's start fast.
package run

import "strings"

// Reader reads values. The zero Reader judges all of them.
type Reader struct {
	// Open says whether a part of a value is replaced before the container starts, as
	// systemd does with %i and ${X}. Such a part is not judged.
	Open func(part string) bool
}

func (r Reader) open(part string) bool { return r.Open != nil && r.Open(part) }

// ParseBool reads yes and no: systemd's words, and with them all of docker's.
func ParseBool(s string) (value, ok bool) {
	switch strings.ToLower(s) {
	case "1", "yes", "y", "true", "t", "on":
		return true, true
	case "0", "no", "n", "false", "f", "off":
		return false, true
	}
	return false, false
}

// NameMax is how many bytes the name of a container or a volume may have.
const NameMax = 200

// IsName reports whether s can name a container or a volume: letters, digits, _ .
// and -, beginning with a letter or digit, two to 200 bytes, as in docker.
func IsName(s string) bool {
	if len(s) < 2 || len(s) > NameMax {
		return false
	}
	for i, c := range []byte(s) {
		alnum := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
		if !alnum && (i == 0 || strings.IndexByte("_.-", c) < 0) {
			return false
		}
	}
	return true
}
