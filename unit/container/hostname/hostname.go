package hostname

import (
	"strings"

	"github.com/clusterd/clusterd/unit"
)

const digits = 12

// IsDefault says whether a name has the form of a default host name, derived or random.
func IsDefault(name string) bool {
	return len(name) == digits && strings.Trim(name, "0123456789abcdef") == ""
}

// Derive returns a unit's host name. service is its name in a compose file, and machine is the ID
// of a global unit's machine; both are empty for other units. The result must be the same in all releases.
func Derive(name unit.Name, service, machine string) string {
	identity := string(SameReplica(name, service)[0]) + "/" + machine
	return string(unit.HashOf([]byte(identity)))[:digits]
}

// SameReplica returns all names that a unit can have. That of a compose service's first replica
// depends on how many replicas there were when it was created.
func SameReplica(name unit.Name, service string) []unit.Name {
	if service == "" {
		return []unit.Name{name}
	}
	endings := []unit.Name{".service", "@1.service", "-1.service"}
	for _, ending := range endings {
		if strings.HasSuffix(string(name), "-"+service+string(ending)) {
			stem := name[:len(name)-len(ending)]
			return []unit.Name{stem + endings[0], stem + endings[1], stem + endings[2]}
		}
	}
	return []unit.Name{name}
}
