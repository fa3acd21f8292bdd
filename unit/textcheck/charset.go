package textcheck

import "bytes"

// IsUTF16 says whether a text is in UTF-16, with or without a byte order mark. Without
// one, the first character has a zero byte: it is ASCII in every settings file.
func IsUTF16(data []byte) bool {
	return bytes.HasPrefix(data, []byte{0xff, 0xfe}) || bytes.HasPrefix(data, []byte{0xfe, 0xff}) ||
		len(data) > 1 && (data[0] == 0) != (data[1] == 0)
}
