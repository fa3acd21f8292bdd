package run

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// gpusMax bounds the count in --gpus.
const gpusMax = 64

// IsCDIName says whether s names a device of the Container Device Interface: vendor/class=name.
func IsCDIName(s string) bool {
	kind, name, _ := strings.Cut(s, "=")
	vendor, class, _ := strings.Cut(kind, "/")
	return isCDIWord(vendor, "_-.") && isCDIWord(class, "_-.") && isCDIWord(name, "_-.:")
}

// isCDIWord says whether s consists of letters and digits, with any of inner between them.
func isCDIWord(s, inner string) bool {
	return s != "" && strings.Trim(s, inner) == s && !strings.ContainsFunc(s, func(c rune) bool {
		return !('a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.ContainsRune(inner, c))
	})
}

// GPUDevices returns the CDI names that a value of --gpus stands for: all, a count, or
// docker's options count=, device=, driver= and capabilities=. A count of 0 stands for none.
func GPUDevices(value string) ([]string, error) {
	options, err := gpuOptions(value)
	if err != nil {
		return nil, err
	}
	kind, known := map[string]string{"": "nvidia.com/gpu=", "nvidia": "nvidia.com/gpu=", "amd": "amd.com/gpu=", "cdi": ""}[strings.Join(options["driver"], ",")]
	if !known {
		return nil, suggest.Fix(fmt.Sprintf("driver %s is not known", strings.Join(options["driver"], ",")), "write nvidia or amd, or name the device: --device VENDOR/CLASS=NAME")
	}
	for _, c := range options["capabilities"] { // a CDI device comes with all libraries of its driver
		if !slices.Contains(strings.Fields("all gpu nvidia amd compute compat32 graphics utility video display ngx"), c) {
			return nil, suggest.Fix(fmt.Sprintf("capability %q is not known", c), "write gpu, compute, utility, graphics, video or display")
		}
	}
	ids, count := options["device"], strings.Join(options["count"], ",")
	switch n, err := strconv.Atoi(count); {
	case len(ids) > 0 && options["count"] != nil:
		return nil, suggest.Fix("it has both a count and devices", "leave one of the two out")
	case len(ids) > 0:
	case options["count"] == nil: // as in docker
		ids = []string{"0"}
	case count == "all" || n == -1:
		ids = []string{"all"}
	case err != nil || n < 0 || n > gpusMax:
		return nil, suggest.Fix(fmt.Sprintf("%q is not a count of GPUs", count), fmt.Sprintf("write all, a number up to %d, or device=0,1", gpusMax))
	default:
		for i := range n {
			ids = append(ids, strconv.Itoa(i))
		}
	}
	var names []string
	for _, name := range ids {
		if !IsCDIName(name) {
			name = kind + name
		}
		if !IsCDIName(name) {
			return nil, suggest.Fix(fmt.Sprintf("%q is not the name of a device", name), "write its index or UUID after device=, or with driver=cdi VENDOR/CLASS=NAME")
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names, nil
}

// gpuOptions splits a value of --gpus into lists by option. docker needs quotes around a list; here
// a word without an option continues the list before it, with quotes or without.
func gpuOptions(value string) (map[string][]string, error) {
	options, list := map[string][]string{}, "count"
	for field := range strings.SplitSeq(value, ",") {
		word, last := strings.CutSuffix(strings.TrimPrefix(field, `"`), `"`)
		key := list
		if name, rest, ok := strings.Cut(word, "="); ok && !IsCDIName(word) {
			key, word = name, rest
		} else if field == "all" && list == "capabilities" {
			key = "count"
		}
		if !slices.Contains([]string{"count", "device", "driver", "capabilities"}, key) {
			return nil, suggest.Fix(fmt.Sprintf("option %s is not supported", key), "the choices are count, device, driver and capabilities")
		}
		options[key], list = append(options[key], word), key
		if last || key == "driver" {
			list = "count"
		}
	}
	return options, nil
}
