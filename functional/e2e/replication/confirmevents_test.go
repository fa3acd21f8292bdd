package replication

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/customers"
)

var confirmEvents = flag.Bool("confirm-events", false, "also log the volumes' events after each fault")

// judgeEvents compares the round's events about a store with what was done, and what its customers saw.
func (r *confirmRound) judgeEvents(s *watchedStore, formerPrimary string, lost []customers.Order, stored []string) {
	facts := customers.Facts{
		Always: isStrict(s.value), From: formerPrimary, To: s.primary,
		Killed: r.killed, Reverted: r.reverted, Lost: len(lost),
	}
	if strings.HasPrefix(r.fault.kind, "hung") {
		facts.Hung = r.victim
	}
	mayKillEvent := len(r.killed) > 1 || len(r.killed) > 0 && r.fault.during != nil
	facts.MayLackEvent = mayKillEvent || r.fault.kind == "full disk"
	if s.Name != "keys" { // there, a retry can be answered long after its write
		facts.Gone = customers.Span(slices.Concat(lost, unconfirmedAndGone(s.recent, stored)))
	}
	events := r.eventsAbout(s.Volume())
	s.eventCount += len(events)
	if err := facts.CheckEvents(events); err != nil {
		r.Errorf("%s: %v, but the events are %q", s.Name, err, events)
	} else if *confirmEvents && len(events) > 0 {
		r.Logf("events: %q", events)
	}
}

// unconfirmedAndGone returns the orders that the program has answered, as a 504 shows, and now lacks.
func unconfirmedAndGone(orders []customers.Order, stored []string) []customers.Order {
	return slices.DeleteFunc(slices.Clone(orders), func(o customers.Order) bool {
		return o.Refusal().Status != http.StatusGatewayTimeout || slices.Contains(stored, o.ID)
	})
}

func (r *confirmRound) eventsAbout(volume string) (reasons []string) {
	if r.events == "" {
		r.Eventually("all machines give their events", cluster.Soon, func() (string, bool) {
			since := fmt.Sprintf("--since=-%.0fs", time.Since(r.begun).Seconds()+5)
			listed := r.Try("events", "--lines=-1", since, "-o", "json")
			r.events = listed.Stdout
			return listed.String(), listed.Code == 0
		})
	}
	for line := range strings.Lines(r.events) {
		var e struct {
			Time          time.Time
			Event, Reason string
		}
		r.Check(json.Unmarshal([]byte(line), &e))
		if e.Event == "volume" && e.Time.After(r.begun) && strings.Contains(e.Reason, volume) {
			reasons = append(reasons, e.Reason)
		}
	}
	return slices.Compact(reasons) // each unit of a dataset may have the event
}
