package mounttable

import (
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// File has the mounts that the reading process sees.
const File = "/proc/self/mountinfo"

// Mount is a place where a part of a file system is visible.
type Mount struct {
	Device       string // major:minor
	Root         string // the visible directory, as a path in the file system
	Point        string
	Options      string // of this mount, separated by commas
	Type         string
	Source       string
	SuperOptions string // of the file system
}

// Read returns the mounts that this process sees, in the order in which they were made.
func Read() ([]Mount, error) {
	text, err := kvfile.ReadFile(File)
	if err != nil {
		return nil, fmt.Errorf("read mounts: %w", err)
	}
	return Parse(string(text)), nil
}

// Parse reads the text of a [File]. It skips malformed lines.
func Parse(text string) []Mount {
	var mounts []Mount
	for line := range strings.Lines(text) {
		before, after, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " - ")
		mount := strings.Split(before, " ")
		system := strings.SplitN(after, " ", 3) // the source may be empty
		if len(mount) < 6 || len(system) < 3 {
			continue
		}
		mounts = append(mounts, Mount{
			Device:       mount[2],
			Root:         unescape(mount[3]),
			Point:        unescape(mount[4]),
			Options:      mount[5],
			Type:         system[0],
			Source:       unescape(system[1]),
			SuperOptions: system[2],
		})
	}
	return mounts
}

// unescape undoes the kernel's octal escapes.
func unescape(field string) string {
	if !strings.Contains(field, `\`) {
		return field
	}
	return strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\043`, "#", `\134`, `\`).Replace(field)
}
