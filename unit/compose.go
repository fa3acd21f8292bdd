package unit

import "strings"

// ComposeSection marks a unit as a service of a compose file; see package unit/app/composed. It does not
// affect the running program, so a change in it restarts nothing.
const ComposeSection = "X-Compose"

// composeValue returns the value of a key of that section, or "". Two change what this package decides.
// Reserve=requests makes limits mere ceilings. DefaultPort= chooses among an image's ports for a
// route: "lowest" as Traefik does, or "http" as nginx-proxy does, which is 80 unless there is exactly one.
func composeValue(f *File, key string) string {
	v, _ := f.Last(ComposeSection, key)
	return v.Text
}

// afterSameService says that two lines order a unit after replicas of one service. Their number is
// no reason for a restart: the engine orders compose services, by their latest texts.
func afterSameService(a, b string) bool {
	return strings.HasPrefix(a, "After=") && withoutReplica(a) == withoutReplica(b)
}

func withoutReplica(line string) string {
	line = strings.TrimSuffix(line, ".service")
	if i := strings.LastIndexAny(line, "@-"); i >= 0 && strings.Trim(line[i+1:], "0123456789") == "" {
		return line[:i]
	}
	return line
}
