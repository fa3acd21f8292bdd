package journalcmd

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// entryForm is how entries of journals are printed. Except for the colours and the names
// of units it is as journalctl(1) prints them.
type entryForm struct {
	name   string
	fields []string // the fields that it needs; nil: all
	print  func(f *entryForm, e entryFields) string
	colour output.Colours
	// terminal says that the output goes to a terminal, which would obey control
	// sequences that a program printed.
	terminal bool
	last     api.JournalEntry
}

// entryFields are those of an entry, the entry itself, and the one before.
type entryFields struct {
	of map[string]json.RawMessage
	api.JournalEntry
	before api.JournalEntry
}

// forms are all forms except the short ones, which differ only in their times.
var forms = map[string]func(*entryForm, entryFields) string{
	"cat":         func(_ *entryForm, e entryFields) string { return e.text("MESSAGE") + "\n" },
	"json":        func(_ *entryForm, e entryFields) string { return string(e.JSON) + "\n" },
	"json-seq":    func(_ *entryForm, e entryFields) string { return "\x1e" + string(e.JSON) + "\n" },
	"json-sse":    func(_ *entryForm, e entryFields) string { return "data: " + string(e.JSON) + "\n\n" },
	"json-pretty": prettyEntry,
	"export":      exportEntry,
	"verbose":     verboseEntry,
	"with-unit":   shortEntry,
}

// shortTimes are the times of the forms that have a line for each entry.
var shortTimes = map[string]func(entryFields) string{
	"short":             entryTime("Jan 02 15:04:05"),
	"short-full":        entryTime("Mon 2006-01-02 15:04:05 MST"),
	"short-iso":         entryTime("2006-01-02T15:04:05-0700"),
	"short-iso-precise": entryTime("2006-01-02T15:04:05.000000-0700"),
	"short-precise":     entryTime("Jan 02 15:04:05.000000"),
	"short-unix":        func(e entryFields) string { return fmt.Sprintf("%d.%06d", e.Time.Unix(), e.Time.Nanosecond()/1000) },
	"short-monotonic":   func(e entryFields) string { return "[" + e.sinceBoot() + "]" },
	"short-delta": func(e entryFields) string {
		if e.before.Time.IsZero() {
			return fmt.Sprintf("[%s%16s]", e.sinceBoot(), "")
		}
		sure := " "
		if e.Machine != e.before.Machine {
			sure = "*" // their clocks may differ
		}
		us := max(0, e.Time.Sub(e.before.Time).Microseconds())
		return fmt.Sprintf("[%s <%5d.%06d%s>]", e.sinceBoot(), us/1e6, us%1e6, sure)
	},
}

// sinceBoot is how long the machine had run.
func (e entryFields) sinceBoot() string {
	us, _ := strconv.ParseUint(e.text("__MONOTONIC_TIMESTAMP"), 10, 64) // journald always has it
	return fmt.Sprintf("%5d.%06d", us/1e6, us%1e6)
}

func entryTime(layout string) func(entryFields) string {
	return func(e entryFields) string { return e.Time.Local().Format(layout) }
}

func entryForms() []string {
	return slices.Concat(slices.Sorted(maps.Keys(shortTimes)), slices.Sorted(maps.Keys(forms)))
}

// newEntryForm finds a form by journalctl's name for it. Without one it is short, with the
// names of the units if there are several.
func newEntryForm(name string, several bool) (*entryForm, error) {
	if name == "" && several {
		name = "short-units" // ours alone
	}
	f := &entryForm{name: cmp.Or(name, "short"), print: shortEntry}
	if strings.HasPrefix(f.name, "short") || f.name == "with-unit" || f.name == "cat" {
		f.fields = []string{"MESSAGE", "PRIORITY", "SYSLOG_IDENTIFIER", "_COMM", "_PID", "SYSLOG_PID", "_HOSTNAME", "_SYSTEMD_UNIT", "UNIT"}
	}
	if print := forms[f.name]; print != nil {
		f.print = print
	} else if shortTimes[f.name] == nil && name != "short-units" {
		return nil, fmt.Errorf("--output=%s is unknown; use one of %s", name, strings.Join(entryForms(), ", "))
	}
	return f, nil
}

func (f *entryForm) text(e api.JournalEntry) []byte {
	fields := entryFields{JournalEntry: e, before: f.last}
	f.last = e
	_ = json.Unmarshal(e.JSON, &fields.of) // it was read before
	return []byte(f.print(f, fields))
}

// Fields returns a function for an entry's fields, as text.
func Fields(e api.JournalEntry) func(field string) string { return fieldsOf(e).text }

func fieldsOf(e api.JournalEntry) (fields entryFields) {
	_ = json.Unmarshal(e.JSON, &fields.of) // it was read before
	return fields
}

// separator stands between two groups of context lines. Forms for programs have none.
func (f *entryForm) separator() string {
	if f.fields == nil {
		return ""
	}
	return "--\n"
}

// text is a field as text. Journald gives bytes that are not text as numbers, and a
// repeated field as a list, of which this returns the first.
func (e entryFields) text(field string) string {
	raw := e.of[field]
	if n := len(raw); n > 1 && raw[0] == '"' && bytes.IndexByte(raw, '\\') < 0 {
		return string(raw[1 : n-1]) // as nearly all are
	}
	var text string
	var several []json.RawMessage
	if json.Unmarshal(raw, &text) == nil {
		return text
	}
	if json.Unmarshal(raw, &several) != nil || len(several) == 0 {
		return ""
	}
	if json.Unmarshal(several[0], &text) == nil {
		return text
	}
	numbers := make([]byte, 0, len(several))
	for _, n := range several {
		c, _ := strconv.ParseUint(string(n), 10, 8)
		numbers = append(numbers, byte(c))
	}
	return string(numbers)
}

// unit returns the unit that the entry belongs to. Entries from systemd about a
// unit belong to it, too.
func (e entryFields) unit() string { return cmp.Or(e.text("UNIT"), e.text("_SYSTEMD_UNIT")) }

// priorityColours are those of lines that aren't as usual.
var priorityColours = map[string]string{"0": output.Red, "1": output.Red, "2": output.Red, "3": output.Red, "4": output.Orange}

func shortEntry(f *entryForm, e entryFields) string {
	name, when := f.name, shortTimes[f.name]
	from := cmp.Or(e.text("SYSLOG_IDENTIFIER"), e.text("_COMM"), "unknown")
	switch name {
	case "with-unit":
		when, from = shortTimes["short-full"], cmp.Or(e.unit(), from)
	case "short-units":
		when, from = shortTimes["short"], strings.TrimSuffix(cmp.Or(e.unit(), from), ".service")
	}
	head := fmt.Sprintf("%s %s %s", when(e), e.text("_HOSTNAME"), from)
	if pid := cmp.Or(e.text("_PID"), e.text("SYSLOG_PID")); pid != "" {
		head += "[" + pid + "]"
	}
	head = f.shown(head + ": ")
	lines := strings.Split(strings.TrimRight(e.text("MESSAGE"), "\n"), "\n")
	for i, line := range lines {
		line = strings.ReplaceAll(line, "\t", "        ") // as journalctl does
		lines[i] = f.colour.In(priorityColours[e.text("PRIORITY")], f.shown(line))
	}
	return head + strings.Join(lines, "\n"+strings.Repeat(" ", len(head))) + "\n"
}

// shown returns a line without control characters, if it goes to a terminal.
func (f *entryForm) shown(line string) string {
	if f.terminal {
		return strings.Map(phrase.Printable, line)
	}
	return line
}

func prettyEntry(_ *entryForm, e entryFields) string {
	var out bytes.Buffer
	_ = json.Indent(&out, e.JSON, "", "\t") // it was read before
	return out.String() + "\n"
}

// exportEntry writes journald's own form, for systemd-journal-remote(8).
func exportEntry(_ *entryForm, e entryFields) string {
	var out strings.Builder
	for _, key := range slices.Sorted(maps.Keys(e.of)) {
		text := e.text(key)
		if strings.ContainsFunc(text, func(c rune) bool { return c < ' ' && c != '\t' || c == 0xfffd }) {
			fmt.Fprintf(&out, "%s\n%s%s\n", key, binary.LittleEndian.AppendUint64(nil, uint64(len(text))), text)
			continue
		}
		fmt.Fprintf(&out, "%s=%s\n", key, text)
	}
	return out.String() + "\n"
}

func verboseEntry(f *entryForm, e entryFields) string {
	var out strings.Builder
	fmt.Fprintf(&out, "%s [%s]\n", e.Time.Local().Format("Mon 2006-01-02 15:04:05.000000 MST"), e.Cursor)
	for _, key := range slices.Sorted(maps.Keys(e.of)) {
		if !strings.HasPrefix(key, "__") {
			fmt.Fprintf(&out, "    %s=%s\n", key, e.text(key))
		}
	}
	if f.terminal {
		return output.PrintableLines(out.String())
	}
	return out.String()
}
