package journalcmd

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/unit"
)

// absolute turns the times that people write into absolute times, since machines may
// have other clocks and time zones.
func absolute(now time.Time, moments ...*string) error {
	for _, text := range moments {
		if *text == "" {
			continue
		}
		t, ok := momentOf(*text, now)
		if !ok {
			return fmt.Errorf(`%q is not a time; write one such as 03:00, -1h, yesterday or "2026-12-24 03:00"`, *text)
		}
		*text = fmt.Sprintf("@%d.%06d", t.Unix(), t.Nanosecond()/1000)
	}
	return nil
}

// days are words for midnights, counted from today's.
var days = map[string]int{"yesterday": -1, "today": 0, "tomorrow": 1}

// layouts are those of moments, with the date where they have one. Those with a month's
// name are what lists and journals print.
var layouts = []struct {
	text          string
	noDay, noYear bool
}{
	{time.RFC3339Nano, false, false},
	{"2006-01-02 15:04:05 MST", false, false}, {"2006-01-02 15:04:05", false, false},
	{"2006-01-02 15:04", false, false}, {"2006-01-02", false, false},
	{"Jan _2 15:04:05", false, true}, {"Jan _2 15:04", false, true},
	{"15:04:05", true, true}, {"15:04", true, true},
}

// momentOf reads a moment in the forms of systemd.time(7). A time span alone means that
// long ago.
func momentOf(text string, now time.Time) (time.Time, bool) {
	text = strings.TrimSpace(text)
	year, month, day := now.Date()
	if n, ok := days[text]; ok {
		return time.Date(year, month, day+n, 0, 0, 0, 0, now.Location()), true
	}
	if text == "now" {
		return now, true
	}
	if seconds, ok := strings.CutPrefix(text, "@"); ok {
		since, ok := unit.ParseSpan(seconds, time.Second)
		return time.Unix(0, 0).Add(since), ok && strings.Trim(seconds, "0123456789.") == ""
	}
	date := text
	if weekday, rest, ok := strings.Cut(text, " "); ok && len(weekday) == len("Mon") && strings.Contains("Mon Tue Wed Thu Fri Sat Sun", weekday) {
		date = rest // a weekday, as systemctl prints it; the date is enough
	}
	for _, layout := range layouts {
		t, err := time.ParseInLocation(layout.text, date, now.Location())
		if err != nil {
			continue
		}
		if zone, offset := t.Zone(); offset == 0 && t.Location() != now.Location() && !slices.Contains([]string{"", "UTC", "GMT"}, zone) {
			return time.Time{}, false // package time treats an unknown zone as UTC
		}
		if layout.noDay {
			t = t.AddDate(year, int(month)-1, day-1)
		} else if layout.noYear {
			if t = t.AddDate(year, 0, 0); t.After(now.AddDate(0, 0, 1)) { // such as a December date read in January
				t = t.AddDate(-1, 0, 0)
			}
		}
		return t, true
	}
	later := strings.HasPrefix(text, "+")
	text = strings.TrimSuffix(strings.TrimLeft(text, "+-"), " ago")
	span, ok := unit.ParseSpan(text, 0)
	if !ok || span == 0 {
		return time.Time{}, false
	}
	if later {
		span = -span
	}
	return now.Add(-span), true
}
