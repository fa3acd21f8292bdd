package journal

import (
	"bufio"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
)

// writeLast sorts entries, and writes as many as r asks for, in its order.
func writeLast(w io.Writer, all []api.JournalEntry, r api.JournalRequest) error {
	slices.SortStableFunc(all, func(a, b api.JournalEntry) int { return a.Time.Compare(b.Time) })
	if r.Lines >= 0 {
		all = all[max(0, len(all)-r.Lines):]
	}
	if r.Reverse {
		slices.Reverse(all)
	}
	text := bufio.NewWriterSize(w, 64<<10)
	for _, e := range all {
		_, _ = text.Write(append(e.JSON, '\n')) // Flush has the error
	}
	return text.Flush()
}

// matcher reports whether an entry matches a request, as journalctl would.
func matcher(r api.JournalRequest) (func(api.JournalEntry) bool, error) {
	worst, mildest, err := priorities(r.Priority)
	if err != nil {
		return nil, err
	}
	grep, err := monitorcalls.JournalPattern(r.Grep)
	if err != nil {
		return nil, api.BadRequest("read journal: bad pattern %q: %v", r.Grep, err)
	}
	var after time.Time
	for _, cursor := range r.After { // there is only this machine's cursor
		after = monitorcalls.TimeOfCursor(cursor)
	}
	until, _ := monitorcalls.ParseTime(r.Until)
	return func(e api.JournalEntry) bool {
		if !e.Time.After(after) || !until.IsZero() && e.Time.After(until) {
			return false
		}
		f := fieldsOf(e)
		priority := f.text("PRIORITY")
		severe := r.Priority == "" || worst <= priority && priority <= mildest
		has := func(key, value string) bool { return f[key] != nil && f.text(key) == value }
		return severe && grep.MatchString(f.text("MESSAGE")) && matchesFields(r.Fields, has)
	}, nil
}

// matchesFields applies [api.JournalRequest.Fields] to an entry.
func matchesFields(alternatives [][]string, has func(key, value string) bool) bool {
	return len(alternatives) == 0 || slices.ContainsFunc(alternatives, func(fields []string) bool {
		matched := map[string]bool{}
		for _, field := range fields {
			key, value, _ := strings.Cut(field, "=")
			matched[key] = matched[key] || has(key, value)
		}
		for _, ok := range matched {
			if !ok {
				return false
			}
		}
		return true
	})
}

// priorities reads a priority, or a range of them, as journalctl does. Each has one digit.
func priorities(text string) (worst, mildest string, err error) {
	names := []string{"emerg", "alert", "crit", "err", "warning", "notice", "info", "debug"}
	from, to, ranged := strings.Cut(text, "..")
	if !ranged {
		from, to = "0", from
	}
	for _, p := range []*string{&from, &to} {
		if i := slices.Index(names, *p); i >= 0 {
			*p = strconv.Itoa(i)
		} else if text != "" && (len(*p) != 1 || *p > "7") {
			return "", "", api.BadRequest("read journal: priority %q is unknown; use one of %s", text, strings.Join(names, ", "))
		}
	}
	return min(from, to), max(from, to), nil
}
