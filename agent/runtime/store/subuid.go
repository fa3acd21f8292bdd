package store

import (
	"os"
	"strconv"
	"strings"
)

// Delegated are the ids that users may use in user namespaces of their own, each as the
// first and the one after the last. Fedora hands them out from IDsFirst up. A user who has
// a container's ids could signal its processes and read its files.
type Delegated [][2]uint64

// ReadDelegated reads /etc/subuid and /etc/subgid. A machine needs neither, and a file that
// root can't read gives no user any ids.
func ReadDelegated() Delegated {
	users, _ := os.ReadFile("/etc/subuid")
	groups, _ := os.ReadFile("/etc/subgid")
	return parseDelegated(string(users) + "\n" + string(groups))
}

// parseDelegated reads lines of NAME:FIRST:COUNT, as subuid(5) has them. Root's are left out:
// it may use all ids anyway.
func parseDelegated(text string) (all Delegated) {
	for line := range strings.Lines(text) {
		parts := strings.Split(strings.TrimSpace(line), ":")
		if len(parts) != 3 || parts[0] == "root" || parts[0] == "0" || strings.HasPrefix(parts[0], "#") {
			continue
		}
		first, err := strconv.ParseUint(parts[1], 10, 32)
		if err != nil {
			continue
		}
		if count, err := strconv.ParseUint(parts[2], 10, 32); err == nil && count > 0 {
			all = append(all, [2]uint64{first, first + count})
		}
	}
	return all
}

// has says whether a user has any id of the container's range that begins at base.
func (d Delegated) has(base uint32) bool {
	for _, ids := range d {
		if ids[0] < uint64(base)+IDsPerContainer && uint64(base) < ids[1] {
			return true
		}
	}
	return false
}

// Left counts the ranges for containers of which no user has an id.
func (d Delegated) Left() (ranges int) {
	for i := range uint32(idRanges) {
		if !d.has(IDsFirst + i*IDsPerContainer) {
			ranges++
		}
	}
	return ranges
}
