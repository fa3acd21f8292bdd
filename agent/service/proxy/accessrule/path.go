package accessrule

import (
	"strconv"
	"strings"
	"unicode"
)

// decodingsMax is how often a path may be percent-encoded.
const decodingsMax = 4

// Readings returns the paths that careless programs make of a raw path, in the form of [Fold]. It
// returns none if the path may lead anywhere.
func Readings(raw string) []string {
	var readings []string
	for range decodingsMax + 1 {
		variants := []string{raw}
		if strings.Contains(raw, ";") { // Tomcat drops parameters before it decodes
			variants = append(variants, decode(withoutParameters(raw)))
		}
		if end := strings.IndexAny(raw, "?#\x00"); end >= 0 {
			variants = append(variants, raw[:end])
		}
		for _, variant := range variants {
			folded, escapes := Fold(variant)
			if escapes {
				return nil
			}
			readings = append(readings, folded)
		}
		decoded := decode(raw)
		if decoded == raw {
			return readings
		}
		raw = decoded
	}
	return nil
}

// Fold drops all that some program ignores in a path: case, control characters, parameters, empty
// segments, blanks around a segment, and dots at its end. It reports whether the path escapes: by a
// ".." segment, or by two slashes at its start, after which a URL parser expects a host.
func Fold(path string) (folded string, escapes bool) {
	path = strings.Map(foldRune, path)
	escapes = strings.HasPrefix(path, "//")
	kept := make([]byte, 0, 128)
	for segment := range strings.SplitSeq(path, "/") {
		segment, _, _ = strings.Cut(segment, ";")
		segment = strings.TrimSpace(segment)
		escapes = escapes || segment == ".."
		if segment = strings.TrimRight(segment, ". "); segment != "" {
			kept = append(append(kept, '/'), segment...)
		}
	}
	if len(kept) == 0 {
		return "/", escapes
	}
	return string(kept), escapes
}

func foldRune(c rune) rune {
	switch {
	case c == '\\':
		return '/'
	case unicode.IsControl(c), c == unicode.ReplacementChar, c == '\ufeff':
		return -1
	}
	return unicode.ToLower(unicode.ToUpper(c))
}

func withoutParameters(path string) string {
	segments := strings.Split(path, "/")
	for i := range segments {
		segments[i], _, _ = strings.Cut(segments[i], ";")
	}
	return strings.Join(segments, "/")
}

// decode is url.PathUnescape that leaves a malformed escape as it is.
func decode(path string) string {
	if !strings.Contains(path, "%") {
		return path
	}
	decoded := make([]byte, 0, len(path))
	for i := 0; i < len(path); i++ {
		c := path[i]
		if c == '%' && i+2 < len(path) {
			if value, err := strconv.ParseUint(path[i+1:i+3], 16, 8); err == nil {
				c, i = byte(value), i+2
			}
		}
		decoded = append(decoded, c)
	}
	return string(decoded)
}
