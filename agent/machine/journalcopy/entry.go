package journalcopy

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/unit"
)

// copiedFields are those that a copy has of an entry, besides its time and cursor.
func copiedFields() []string {
	return strings.Fields(`MESSAGE PRIORITY SYSLOG_IDENTIFIER _COMM _PID _UID _HOSTNAME _MACHINE_ID
		_SYSTEMD_UNIT UNIT OBJECT_SYSTEMD_UNIT COREDUMP_UNIT _SYSTEMD_INVOCATION_ID INVOCATION_ID
		CLUSTERD_EVENT CLUSTERD_UNIT CLUSTERD_SET CLUSTERD_MACHINE CLUSTERD_HOSTNAME CLUSTERD_LEAVES CLUSTERD_REASON
		CLUSTERD_STATE CLUSTERD_CONDITION CLUSTERD_WHO CLUSTERD_WHY CLUSTERD_ROLE CLUSTERD_FROM
		CLUSTERD_PERSON CLUSTERD_CURSOR`)
}

// streamsOf returns the streams that an entry belongs to. Any program can write fields without a
// leading underscore, so they count only where they do for journalctl --unit.
func streamsOf(entry []byte) (streams []monitorcalls.JournalStream) {
	var f struct {
		PID    string    `json:"_PID"`
		UID    string    `json:"_UID"`
		Writer unit.Name `json:"_SYSTEMD_UNIT"`
		About  unit.Name `json:"UNIT"`
		Object unit.Name `json:"OBJECT_SYSTEMD_UNIT"`
		Dumped unit.Name `json:"COREDUMP_UNIT"`
		Event  string    `json:"CLUSTERD_EVENT"`
	}
	_ = json.Unmarshal(entry, &f) // a field that is repeated or binary stays empty
	names := []unit.Name{f.Writer}
	if f.PID == "1" {
		names = append(names, f.About)
	}
	if f.UID == "0" {
		names = append(names, f.Object, f.Dumped)
	}
	for _, name := range names {
		name, _ = name.StandsInFor()
		if s := monitorcalls.JournalStream(name); s.Valid() && !s.OfEvents() && !slices.Contains(streams, s) {
			streams = append(streams, s)
		}
	}
	switch {
	case monitorcalls.JournalStream(f.Writer) != monitorcalls.DaemonStream || f.Event == "":
		return streams
	case f.Event == registry.EventChange:
		return append(streams, monitorcalls.AuditStream)
	}
	return append(streams, monitorcalls.EventStream)
}

const cutMark = " [cut]"

// shortened returns an entry as a copy has it. An event gets its cursor in the [Archive], so that
// a log host which gets it from there and from the journal has it once.
func shortened(entry []byte) string {
	if own := fieldIn(entry, cursorField); own != "" &&
		fieldIn(entry, "_SYSTEMD_UNIT") == string(monitorcalls.DaemonStream) {
		entry = bytes.Replace(entry, []byte(`"__CURSOR":"`+cursorOf(entry)), []byte(`"__CURSOR":"`+own), 1)
	}
	return cutTo(entry, monitorcalls.EntryBytesMax)
}

// cutTo returns an entry whose longest fields are cut until it has at most bytesMax.
func cutTo(entry []byte, bytesMax int) string {
	if len(entry) <= bytesMax {
		return string(entry)
	}
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(entry, &fields) // it was read before
	for limit := bytesMax * 3 / 4; len(entry) > bytesMax && limit > 0; limit /= 2 {
		for key, value := range fields {
			if len(value) <= limit || strings.HasPrefix(key, "_") { // those are journald's, and short
				continue
			}
			text := textOf(value)
			if len(text) > limit || text == "" {
				text = text[:min(len(text), limit)] + cutMark
			}
			fields[key], _ = json.Marshal(strings.ToValidUTF8(text, "")) // a text always has a JSON form
		}
		entry, _ = json.Marshal(fields) // the same
	}
	return string(entry)
}

// textOf reads a field, which journalctl writes as a list of bytes if it is not printable.
func textOf(value json.RawMessage) (text string) {
	var raw []byte
	if json.Unmarshal(value, &text) != nil && json.Unmarshal(value, &raw) == nil {
		return string(raw)
	}
	return text
}

func cursorOf(entry []byte) string { return fieldIn(entry, "__CURSOR") }

// fieldIn finds a field without parsing the entry, if its value needs no escapes. Inside a value,
// these quotes would be escaped.
func fieldIn(entry []byte, key string) string {
	_, rest, _ := bytes.Cut(entry, []byte(`"`+key+`":"`))
	value, _, _ := bytes.Cut(rest, []byte(`"`))
	return string(value)
}
