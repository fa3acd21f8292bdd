package unit

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	docker "github.com/clusterd/clusterd/unit/run"
)

// successors do what settings did that newer systemds ignore.
var successors = map[string]string{
	"BlockIOAccounting": "IOAccounting", "BlockIODeviceWeight": "IODeviceWeight", "BlockIOReadBandwidth": "IOReadBandwidthMax",
	"BlockIOWeight": "IOWeight", "BlockIOWriteBandwidth": "IOWriteBandwidthMax", "CPUShares": "CPUWeight", "MemoryLimit": "MemoryMax",
	"StartupBlockIOWeight": "StartupIOWeight", "StartupCPUShares": "StartupCPUWeight",
}

// withoutSuccessor says what to do about the other settings that newer systemds ignore.
var withoutSuccessor = map[string]string{
	"CPUAccounting":           "take it out: accounting is always on",
	"DefaultMemoryLow":        "write MemoryLow= in the units below this one",
	"DefaultMemoryMin":        "write MemoryMin= in the units below this one",
	"DefaultStartupMemoryLow": "write StartupMemoryLow= in the units below this one",
}

// usualWeight is the weight of cgroup v1 that is 100 in v2.
var usualWeight = map[string]uint64{"CPUShares": 1024, "StartupCPUShares": 1024, "BlockIOWeight": 500, "StartupBlockIOWeight": 500, "BlockIODeviceWeight": 500}

// families are today's settings of each cgroup controller. With one of them in a unit, even
// a systemd that knows the old settings of that controller passes over them all.
var families = [][]string{
	{"CPUWeight", "StartupCPUWeight"},
	{"MemoryMax", "MemoryHigh", "MemoryLow", "MemoryMin", "MemorySwapMax", "MemoryZSwapMax",
		"StartupMemoryMax", "StartupMemoryHigh", "StartupMemorySwapMax", "StartupMemoryZSwapMax"},
	{"IOAccounting", "IOWeight", "StartupIOWeight", "IODeviceWeight", "IODeviceLatencyTargetSec", "IOReadBandwidthMax", "IOWriteBandwidthMax", "IOReadIOPSMax", "IOWriteIOPSMax"},
}

// overruledBy is the setting because of which an old one holds on no systemd; empty when
// there is none. last finds a setting's value.
func overruledBy(old string, last func(key string) (Value, bool)) string {
	for _, family := range families {
		if !slices.Contains(family, successors[old]) {
			continue
		}
		for _, key := range family {
			if v, ok := last(key); ok && !isDefault(key, v.Text) {
				return key
			}
		}
	}
	return ""
}

// isDefault says whether a setting of the families is as if it were not there.
func isDefault(key, value string) bool {
	switch key {
	case "IOAccounting":
		on, _ := docker.ParseBool(value)
		return !on
	case "MemoryLow", "MemoryMin":
		if share, ok := parseShare(value); ok {
			return share == 0
		}
		size, ok := parseSize(value)
		return ok && size == 0
	}
	return value == "infinity" && !strings.HasPrefix(key, "Startup") // those count once they are set
}

// lastIn is Last for one section.
func lastIn(f *File, section string) func(key string) (Value, bool) {
	return func(key string) (Value, bool) { return f.Last(section, key) }
}

// Succeeded returns lines that do for a systemd of this version what settings did that it
// ignores, such as MemoryMax=1G for MemoryLimit=1G. A unit that has one of today's settings
// for the same controller gets none: older systemds ignore the old ones then, too.
func (f *File) Succeeded(section string, systemd int) (lines []string) {
	for _, key := range slices.Sorted(maps.Keys(successors)) {
		s, _, ok := lookUp(section, key)
		if !ok || !s.ignoredBy(systemd) || overruledBy(key, lastIn(f, section)) != "" {
			continue
		}
		values := f.Values(section, key)
		if byDevice := s.kind == "any"; !byDevice && len(values) > 0 {
			values = values[len(values)-1:]
		}
		for _, v := range values {
			if text, ok := asSuccessor(key, v.Text); ok {
				lines = append(lines, successors[key]+"="+text)
			}
		}
	}
	return lines
}

// asSuccessor is an old setting's value as its successor takes it.
func asSuccessor(key, value string) (string, bool) {
	usual, weight := usualWeight[key]
	if !weight {
		return value, true
	}
	at := strings.LastIndexAny(value, " \t") + 1 // a device may come first
	n, ok := parseUint(value[at:], 32)
	return value[:at] + strconv.FormatUint(min(max(n*100/usual, 1), 10000), 10), ok
}

// deprecated warns of a setting that newer systemds ignore, where that matters.
func (c *checker) deprecated(s setting, a assignment) {
	better := successors[a.key]
	fix := "write " + better + "="
	if value, ok := asSuccessor(a.key, a.Text); ok && usualWeight[a.key] > 0 {
		fix += value // the scale differs: the old number would be up to ten times the weight
	}
	switch by := overruledBy(a.key, lastIn(c.file, a.section)); {
	case by != "" && len(c.file.Values(a.section, better)) == 0:
		c.warn(a.Line, fmt.Sprintf("%s= has no effect in a unit with %s=", a.key, by), fix)
	case !s.ignoredBy(c.Systemd):
	case better != "" && by == "":
		c.warn(a.Line, fmt.Sprintf("systemd %d and newer ignore %s=, and get %s= from the cluster in its place", s.until, a.key, better), fix)
	default:
		c.warn(a.Line, fmt.Sprintf("systemd %d and newer ignore %s=", s.until, a.key), cmp.Or(withoutSuccessor[a.key], "take it out: "+by+"= counts"))
	}
}
