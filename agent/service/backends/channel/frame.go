package channel

import (
	"encoding/binary"
	"io"
)

// Kind is the first byte of a frame. Two bytes with the length of its payload follow.
type Kind byte

// The kinds of frames.
const (
	Open     Kind = 1 // the program has accepted the connection
	Failed   Kind = 2 // with a message: it has not, or the connection broke
	NoAnswer Kind = 3 // with a message: the other machine's port refuses or drops connections
	Data     Kind = 4
	End      Kind = 5 // with the acknowledged bytes as a uint64, unless they are not known
)

const headerBytes = 3

// Send writes a frame with a short payload.
func Send(to io.Writer, kind Kind, payload []byte) error {
	frame := binary.BigEndian.AppendUint16([]byte{byte(kind)}, uint16(len(payload)))
	_, err := to.Write(append(frame, payload...))
	return err
}

// SendAll writes all that it reads as Data frames. It returns nil at the end of from.
func SendAll(to io.Writer, from io.Reader) error {
	frame := make([]byte, 16<<10) // the size of a TLS record
	frame[0] = byte(Data)
	for {
		n, err := from.Read(frame[headerBytes:])
		if n > 0 {
			binary.BigEndian.PutUint16(frame[1:], uint16(n))
			if _, err := to.Write(frame[:headerBytes+n]); err != nil {
				return err
			}
		}
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}
