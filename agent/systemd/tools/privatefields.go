package tools

import (
	"bytes"
	"encoding/json/jsontext"
	"io"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
)

// privateFields are the fields in which journald records a process's arguments, environment or
// memory. They may have secrets, and viewers read the journal, so they stay on their machine.
var privateFields = []string{"_CMDLINE", "OBJECT_CMDLINE", "COREDUMP_CMDLINE", "COREDUMP_ENVIRON", "COREDUMP"}

// publicFields are printed in the formats that [withoutPrivateFields] can't read.
const publicFields = "MESSAGE,MESSAGE_ID,PRIORITY,SYSLOG_IDENTIFIER,UNIT,INVOCATION_ID,_COMM,_EXE,_PID,_UID,_GID," +
	"_HOSTNAME,_MACHINE_ID,_TRANSPORT,_SYSTEMD_UNIT,_SYSTEMD_INVOCATION_ID"

// printsAllFields says whether an output format of journalctl has more than the message and its sender.
func printsAllFields(format string) bool {
	return !slices.Contains([]string{"", "cat", "with-unit"}, format) && !strings.HasPrefix(format, "short")
}

// checkMatches refuses a match of a private field, since its result would confirm a guess.
func checkMatches(alternatives [][]string) error {
	for _, match := range slices.Concat(alternatives...) {
		if name, _, _ := strings.Cut(match, "="); slices.Contains(privateFields, name) {
			return api.BadRequest("read journal: the field %s may have secrets; run journalctl on the machine", name)
		}
	}
	return nil
}

// withoutPrivateFields passes on whole lines of journalctl's JSON form, without the privateFields.
type withoutPrivateFields struct {
	to      io.Writer
	pending []byte // the start of a line
}

func (w *withoutPrivateFields) Write(p []byte) (int, error) {
	end := bytes.LastIndexByte(p, '\n') + 1
	if end == 0 {
		w.pending = append(w.pending, p...)
		return len(p), nil
	}
	lines := append(w.pending, p[:end]...)
	for _, name := range privateFields {
		lines = dropField(lines, name)
	}
	if _, err := w.to.Write(lines); err != nil {
		return 0, err
	}
	w.pending = append(lines[:0], p[end:]...)
	return len(p), nil
}

// dropField removes a field from each entry, in place. Inside a value, the quotes of its key would be escaped.
func dropField(entries []byte, name string) []byte {
	key := []byte(`"` + name + `":`)
	kept := entries[:0]
	decoder := new(jsontext.Decoder)
	for {
		before, rest, found := bytes.Cut(entries, key)
		kept = append(kept, before...)
		if !found {
			return kept
		}
		decoder.Reset(bytes.NewBuffer(rest), jsontext.AllowInvalidUTF8(true))
		if decoder.SkipValue() != nil { // not JSON, so the value may last to the end of the line
			entries = rest[bytes.IndexByte(rest, '\n'):]
			continue
		}
		var hasNext bool
		entries, hasNext = bytes.CutPrefix(rest[decoder.InputOffset():], []byte(","))
		if !hasNext {
			kept = bytes.TrimSuffix(kept, []byte(","))
		}
	}
}
