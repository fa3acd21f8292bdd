package implicit

import (
	"fmt"
	"hash/fnv"
	"strconv"
	"strings"
)

// A name is mark, the unit, separator, and the path: image-volume.web.1..var.lib.data is for
// /var/lib/data of web@1.service. Stored data has these names, so they must never change.
const (
	mark      = "image-volume."
	separator = ".."

	// With these, a name and 16 more bytes fit the 200 bytes of a volume's name.
	unitBytesMax = 100
	pathBytesMax = 68
)

// Name is [Series.Name] for the first series.
func Name(unit, path string) string { return Series(0).Name(unit, path) }

// OfReplica is [Name] for the unit whose name is stem and a number. The number may be a template's %i.
func OfReplica(stem, number, path string) string {
	return strings.Replace(Name(stem+"0", path), "0"+separator, number+separator, 1)
}

// Is says whether a volume has the name of an implicit one.
func Is(volume string) bool {
	return strings.HasPrefix(volume, mark) && strings.Contains(volume, separator)
}

// Unit returns the unit of an implicit volume; empty for another volume, or if the unit's name was
// too long to be kept.
func Unit(volume string) string {
	if !Is(volume) {
		return ""
	}
	escaped, _, _ := strings.Cut(volume[len(mark):], separator)
	escaped = strings.TrimSuffix(escaped, SeriesOf(volume).text())
	quoted := `"` + strings.NewReplacer(".", "@", "_", `\x`).Replace(escaped) + `.service"`
	unit, _ := strconv.Unquote(quoted) // it fails for the _z of a shortened name
	return unit
}

// Path returns the path in the container of an implicit volume; empty for another volume, or if the
// path was too long to be kept.
func Path(volume string) string {
	if !Is(volume) {
		return ""
	}
	_, escaped, _ := strings.Cut(volume, separator)
	quoted := `"/` + strings.NewReplacer(".", "/", "_", `\x`).Replace(escaped) + `"`
	path, _ := strconv.Unquote(quoted) // it fails for the _z of a shortened path
	return path
}

// escape gives different texts different results, none of which contains the separator or ends with a
// dot. A single divider between other bytes becomes a dot.
func escape(text string, divider byte, bytesMax int) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-"
	var out []byte
	for i, c := range []byte(text) {
		isInside := i > 0 && i < len(text)-1
		switch {
		case strings.IndexByte(plain, c) >= 0:
			out = append(out, c)
		case c == divider && isInside && text[i-1] != divider:
			out = append(out, '.')
		default:
			out = fmt.Appendf(out, "_%02x", c)
		}
	}
	if len(out) <= bytesMax {
		return string(out)
	}
	sum := fnv.New128a()
	sum.Write(out)
	tail := fmt.Sprintf("_z%x", sum.Sum(nil))
	return string(out[:bytesMax-len(tail)]) + tail
}
