package web

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/journalcmd"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// filter is what the user has typed above a journal.
type filter struct{ Search, From, To string }

func filterOf(r *http.Request) filter {
	q := r.URL.Query()
	return filter{q.Get("q"), strings.TrimSpace(q.Get("from")), strings.TrimSpace(q.Get("to"))}
}

// request asks for the last lines of the period, and for new ones if that has no end.
func (f filter) request(now time.Time) (api.JournalRequest, error) {
	ask := api.JournalRequest{Lines: linesMax, Follow: f.To == ""}
	since, until := f.period(now)
	from, _ := journalcmd.Moment(since, now)
	if to, ends := journalcmd.Moment(until, now); ends && to.Before(from) {
		return ask, fmt.Errorf("the period from %s to %s ends before it begins; swap the times, or add their dates", f.From, f.To)
	}
	err := journalcmd.SetPeriod(&ask, since, until, now)
	return ask, err
}

var (
	timeOfDay = lazy.Regexp(`^\d\d?:\d\d(:\d\d)?$`)
	// shownTime is a time as the page shows it, such as "05 Jan, 18:16:00". Browsers write Sept with four letters.
	shownTime = lazy.Regexp(`^(\d\d?) ([A-Za-z]{3})t?,? `)
)

// period returns the two times as --since and --until take them. A time of day is its last occurrence,
// except that an end follows its beginning: 23:00 to 01:00 is last night.
func (f filter) period(now time.Time) (since, until string) {
	since = shownTime().ReplaceAllString(f.From, "$2 $1 ")
	until = shownTime().ReplaceAllString(f.To, "$2 $1 ")
	latest := now
	if to, ends := journalcmd.Moment(until, now); ends && to.Before(now) && !timeOfDay().MatchString(until) {
		latest = to.In(now.Location())
	}
	since = dated(since, latest, -1)
	if from, begins := journalcmd.Moment(since, now); begins {
		return since, dated(until, from.In(now.Location()), +1)
	}
	return since, dated(until, now, -1)
}

// dated gives a time of day the date of its next occurrence after a moment, or with direction -1 of its last
// one before. Any other text stays as it is.
func dated(text string, moment time.Time, direction int) string {
	t, isTime := journalcmd.Moment(text, moment)
	if !isTime || !timeOfDay().MatchString(text) {
		return text
	}
	if t.Compare(moment) == -direction {
		t = t.AddDate(0, 0, direction)
	}
	return t.Format(time.RFC3339)
}

// zoneOf returns the browser's time zone, in which it shows all lines. The header has the zone's
// name, and its present offset in minutes for a server that lacks the zone's rules.
func zoneOf(r *http.Request) *time.Location {
	name, offset, _ := strings.Cut(r.Header.Get("Time-Zone"), " ")
	if zone, err := time.LoadLocation(name); err == nil {
		return zone
	}
	minutes, _ := strconv.Atoi(offset) // else UTC
	return time.FixedZone(name, minutes*60)
}
