package textcheck

import (
	"bytes"
	"fmt"
)

// IsUTF16 says whether a text is in UTF-16, with or without a byte order mark. Without
// one, the first character has a zero byte: it is ASCII in every settings file.
func IsUTF16(data []byte) bool {
	return bytes.HasPrefix(data, []byte{0xff, 0xfe}) || bytes.HasPrefix(data, []byte{0xfe, 0xff}) ||
		len(data) > 1 && (data[0] == 0) != (data[1] == 0)
}

// Clip shortens a text that an error repeats. It quotes the text if it is cut, or if quote is set.
func Clip(s string, quote bool) string {
	const shown = 60
	switch {
	case len(s) > shown:
		return fmt.Sprintf("%q...", s[:shown])
	case quote:
		return fmt.Sprintf("%q", s)
	}
	return s
}
