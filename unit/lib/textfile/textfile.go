package textfile

import (
	"bufio"
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Mark is the byte order mark of UTF-8.
const Mark = "\ufeff"

func newDecoder() transform.Transformer { return unicode.BOMOverride(transform.Nop) }

// Decode returns the text in a file's content.
func Decode(content []byte) []byte {
	text, _, _ := transform.Bytes(newDecoder(), content) // these decoders accept all input
	return text
}

// NewReader is [Decode] for a stream.
func NewReader(from io.Reader) io.Reader { return transform.NewReader(from, newDecoder()) }

// NewUnitReader is [NewReader] for a unit file, which keeps a [Mark]. The mark counts for the unit's
// hash, so removing it would restart a unit whose file has not changed.
func NewUnitReader(from io.Reader) io.Reader {
	buffered := bufio.NewReader(from)
	head, _ := buffered.Peek(len(Mark)) // the next read reports an error
	if string(head) == Mark {
		return buffered
	}
	return NewReader(buffered)
}
