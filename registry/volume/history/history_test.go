package history

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

var now = time.Date(2026, 5, 20, 10, 30, 0, 0, time.UTC)

// taken reads pairs of an age and a kind, the oldest first.
func taken(t *testing.T, text string) (all []Snapshot) {
	for words := strings.Fields(text); len(words) > 0; words = words[2:] {
		age, err := time.ParseDuration(words[0])
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, Snapshot{Taken: now.Add(-age), Kind: Kind(words[1])})
	}
	return all
}

func TestDue(t *testing.T) {
	for _, row := range []struct {
		name, has string
		changed   bool
		want      Kind
	}{
		{"the first is daily", "1m manual", false, Daily},
		{"a daily one serves for its hour", "20m daily", true, ""},
		{"the next hour", "40m daily 1m manual", true, Hourly},
		{"one in an hour", "2h daily 29m hourly", true, ""},
		{"the next day", "11h daily 10m hourly", true, Daily},
		{"none of unchanged data", "100h daily", false, ""},
		{"one from the future holds nothing up", "2h daily -100h daily", true, Hourly},
	} {
		if kind, due := Due(taken(t, row.has), now, func(Snapshot) bool { return row.changed }); due != (row.want != "") || due && kind != row.want {
			t.Errorf("%s: got %s %v, want %q", row.name, kind, due, row.want)
		}
	}
}

func TestExpired(t *testing.T) {
	for _, row := range []struct {
		name, has string
		primary   bool
		want      string
	}{
		{"each kind has its own bound", "99h daily 50h hourly" + strings.Repeat(" 1h hourly", 24), true, "50h hourly"},
		{"daily", "999h daily" + strings.Repeat(" 1h daily", 14), true, "999h daily"},
		{"releases and restores", "3h release 2h before-restore" + strings.Repeat(" 1h release 1h before-restore", 10), true, "2h before-restore 3h release"},
		{"the holder ignores age", "9999h hourly", true, ""},
		{"a former primary does not", "337h release 335h hourly", false, "337h release"},
		{"manual ones stay", strings.Repeat(" 9999h manual", ManualMax+1), false, ""},
		{"those from the future displace none", "1m hourly" + strings.Repeat(" -1h hourly", 24), true, ""},
	} {
		got := fmt.Sprint(Expired(taken(t, row.has), now, row.primary))
		if want := fmt.Sprint(taken(t, row.want)); got != want {
			t.Errorf("%s: got %s, want %s", row.name, got, want)
		}
	}
}

func TestAt(t *testing.T) {
	all := taken(t, "2h daily 59m59.5s manual 1m hourly")
	for ago, want := range map[time.Duration]Kind{3 * time.Hour: "", 2 * time.Hour: Daily, time.Hour: Manual, time.Hour - time.Millisecond: Daily, 0: Hourly} {
		if got, found := At(all, now.Add(-ago)); got.Kind != want || found != (want != "") {
			t.Errorf("%v ago: got %s, want %q", ago, got, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for name, good := range map[string]bool{
		"20260520T103000.000Z-before-restore": true, "20260520T103000.120Z-release-AB23": true,
		"20260520T103000.000Z-release-a/b": false, "20260520T103000.000Z-release-": false, "20260520T103000.000Z-weekly": false, "03:00": false,
	} {
		if _, ok := Parse(name); ok != good {
			f.Errorf("%s: accepted is %v", name, ok)
		}
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		if s, ok := Parse(name); ok && (s.String() != name || strings.ContainsAny(name, "/\x00")) {
			t.Fatalf("%q is read as %s", name, s)
		}
	})
}
