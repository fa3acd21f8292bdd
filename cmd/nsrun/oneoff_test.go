package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"testing"
)

func TestOneOffRequestsArriveWholeOrNotAtAll(t *testing.T) {
	for _, sent := range []oneOffRequest{
		{},
		{stdin: true, command: []string{"sh", "-c", "echo \"a\\\"\n$HOME %s", ""}},
		{tty: true, env: []string{"A=\xff\xfe", "B= "}},
		{confined: true, command: []string{"--privileged"}, env: []string{"C=`"}},
	} {
		var wire bytes.Buffer
		must(t, sent.write(&wire))
		for length := range wire.Len() {
			if got, err := readOneOffRequest(bufio.NewReader(bytes.NewReader(wire.Bytes()[:length]))); err == nil {
				t.Errorf("%d bytes of %q are taken for %+v", length, wire.Bytes(), got)
			}
		}
		wire.WriteByte(0) // the terminal was resized
		in := bufio.NewReader(&wire)
		got, err := readOneOffRequest(in)
		if rest, _ := io.ReadAll(in); err != nil || fmt.Sprint(got) != fmt.Sprint(sent) || len(rest) != 1 {
			t.Errorf("sent %+v, got %+v and then %q: %v", sent, got, rest, err)
		}
	}
}
