package codepages

import (
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// Drop unmaps the program's code and constants. It only saves memory, so it reports no error.
func Drop() {
	smaps, err := kvfile.ReadFile("/proc/self/smaps")
	program, linkErr := os.Readlink("/proc/self/exe")
	if err != nil || linkErr != nil {
		return
	}
	for _, m := range unchanged(string(smaps), program) {
		unix.Syscall(unix.SYS_MADVISE, m.start, m.end-m.start, unix.MADV_DONTNEED)
	}
}

// mapping is a range of addresses.
type mapping struct{ start, end uintptr }

// unchanged returns the program's mappings that can be read from its file again. To be read-only is
// not enough: a dynamic loader writes relocations before it protects their pages.
func unchanged(smaps, program string) []mapping {
	var found []mapping
	header := ""
	for line := range strings.Lines(smaps) {
		key, value, _ := strings.Cut(line, " ")
		if !strings.HasSuffix(key, ":") {
			header = line
			continue
		}
		if key != "Anonymous:" || strings.TrimSpace(value) != "0 kB" {
			continue
		}
		if m, ok := parseReadOnly(header, program); ok {
			found = append(found, m)
		}
	}
	return found
}

// parseReadOnly reads the first line of a mapping, if that is a read-only part of the program.
func parseReadOnly(header, program string) (mapping, bool) {
	addresses, rest, _ := strings.Cut(header, " ")
	if !strings.HasPrefix(rest, "r-") || !strings.HasSuffix(rest, " "+program+"\n") {
		return mapping{}, false
	}
	from, to, _ := strings.Cut(addresses, "-")
	start, startErr := strconv.ParseUint(from, 16, 64)
	end, endErr := strconv.ParseUint(to, 16, 64)
	return mapping{uintptr(start), uintptr(end)}, startErr == nil && endErr == nil
}
