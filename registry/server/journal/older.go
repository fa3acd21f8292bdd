package journal

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/unit"
)

// olderEntries asks for the journal of each unit, and filters the entries itself.
// Older release: it can only send the journal of one unit.
func olderEntries(ctx context.Context, client *api.Client, r api.JournalRequest, w io.Writer) error {
	if r.Boot != "" {
		return api.Conflict("its clusterd is older and can't tell one boot from another")
	}
	matches, err := matcher(r)
	if err != nil {
		return err
	}
	ask := api.JournalOptions{Lines: r.Lines, Follow: r.Follow, Output: "json", Since: r.Since}
	if r.Until+r.Priority+r.Grep != "" || len(r.Fields)+len(r.After) > 0 {
		ask.Lines = -1
	}
	var mu sync.Mutex
	var all []api.JournalEntry
	var asking sync.WaitGroup
	errs := make([]error, len(r.Units))
	for i, name := range r.Units {
		asking.Go(func() {
			from := func(ctx context.Context, _ api.JournalRequest, w io.Writer) error {
				return calls.LocalJournal(client, ctx, unit.Name(name), ask, w)
			}
			errs[i] = copyEntries(ctx, from, r, func(e api.JournalEntry) {
				mu.Lock()
				defer mu.Unlock()
				if !matches(e) {
					return
				}
				if !r.Follow {
					all = append(all, e)
				} else if _, err := w.Write(append(e.JSON, '\n')); err != nil {
					errs[i] = err
				}
			})
		})
	}
	asking.Wait()
	slices.SortStableFunc(all, func(a, b api.JournalEntry) int { return a.Time.Compare(b.Time) })
	if r.Lines >= 0 {
		all = all[max(0, len(all)-r.Lines):]
	}
	if r.Reverse {
		slices.Reverse(all)
	}
	var text bytes.Buffer
	for _, e := range all {
		text.Write(append(e.JSON, '\n'))
	}
	_, err = w.Write(text.Bytes())
	return errors.Join(append(errs, err)...)
}

// matcher reports whether an entry matches a request, as journalctl would.
func matcher(r api.JournalRequest) (func(api.JournalEntry) bool, error) {
	worst, mildest, err := priorities(r.Priority)
	if err != nil {
		return nil, err
	}
	pattern := r.Grep
	if pattern == strings.ToLower(pattern) {
		pattern = "(?i)" + pattern
	}
	grep, err := regexp.Compile(pattern)
	if err != nil {
		return nil, api.BadRequest("read journal: bad pattern %q: %v", r.Grep, err)
	}
	var after, until time.Time
	for _, cursor := range r.After { // there is only this machine's cursor
		after = timeOfCursor(cursor)
	}
	if seconds, err := strconv.ParseFloat(strings.TrimPrefix(r.Until, "@"), 64); err == nil {
		until = time.UnixMicro(int64(seconds * 1e6))
	}
	return func(e api.JournalEntry) bool {
		fields := map[string]any{}
		_ = json.Unmarshal(e.JSON, &fields) // it was read before
		has := func(kv string) bool {
			key, value, _ := strings.Cut(kv, "=")
			return fields[key] == value
		}
		priority, _ := fields["PRIORITY"].(string)
		message, _ := fields["MESSAGE"].(string)
		return e.Time.After(after) && (until.IsZero() || !e.Time.After(until)) &&
			(r.Priority == "" || worst <= priority && priority <= mildest) && grep.MatchString(message) &&
			(len(r.Fields) == 0 || slices.ContainsFunc(r.Fields, func(all []string) bool {
				return !slices.ContainsFunc(all, func(kv string) bool { // a key none of whose values matches
					key, _, _ := strings.Cut(kv, "=")
					return !slices.ContainsFunc(all, func(other string) bool { return strings.HasPrefix(other, key+"=") && has(other) })
				})
			}))
	}, nil
}

// timeOfCursor is when the entry of a journal's cursor was written.
func timeOfCursor(cursor string) time.Time {
	for part := range strings.SplitSeq(cursor, ";") {
		if hex, ok := strings.CutPrefix(part, "t="); ok {
			us, _ := strconv.ParseInt(hex, 16, 64)
			return time.UnixMicro(us)
		}
	}
	return time.Time{}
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
