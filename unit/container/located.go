package container

import (
	"bytes"

	"github.com/clusterd/clusterd/unit/run/shell"
)

// locatedValue returns the value of a setting, with its continuation lines joined.
func locatedValue(src []byte, l line) shell.Located {
	var text []byte
	var ends []int
	offset := l.start
	for range l.last - l.first + 1 {
		physical, length := cutLine(src[offset:])
		trimmed := bytes.TrimLeft(physical, blank)
		if isComment := len(trimmed) > 0 && (trimmed[0] == '#' || trimmed[0] == ';'); !isComment {
			text = append(text, physical...)
			for i := range physical {
				ends = append(ends, offset+i+1)
			}
			if endsEscaped(physical) {
				text[len(text)-1] = ' '
			}
		}
		offset += length
	}
	return shell.Located{Text: string(text), Ends: ends}.Slice(bytes.IndexByte(text, '=')+1, len(text))
}
