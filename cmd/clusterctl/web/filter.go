package web

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/journalcmd"
	"github.com/clusterd/clusterd/registry/api"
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
	from, _ := journalcmd.Moment(f.From, now)
	if to, ends := journalcmd.Moment(f.To, now); ends && to.Before(from) {
		return ask, fmt.Errorf("the period from %s to %s ends before it begins; swap the times, or add their dates", f.From, f.To)
	}
	err := journalcmd.SetPeriod(&ask, f.From, f.To, now)
	return ask, err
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
