package customers

import (
	"fmt"
	"testing"
	"time"
)

func TestFalseEventsAreFound(t *testing.T) {
	const failover = "the copy on m2 takes over from m1; up to 8 s of writes are lost (2 s if m1 lost its power)"
	for _, tt := range []struct {
		facts       Facts
		event, want string
	}{
		{Facts{Lost: 3, Gone: 5 * time.Second}, failover, "<nil>"},
		{Facts{Gone: 9 * time.Second}, failover, "the writes of 9s are lost"},
		{Facts{Gone: 5 * time.Second, Killed: []string{"m1"}}, failover, "the writes of 5s are lost"},
		{Facts{Lost: 3}, failover + ", but none that the ingress has confirmed", "3 confirmed orders are lost"},
		{Facts{Lost: 1}, "moved from m1 to m2; no write was lost", "the move has lost writes"},
		{Facts{}, "moved from m3 to m2", "the holder was m1, not m3"},
		{Facts{}, "", "the holder is m2, not m1"},
		{Facts{Reverted: "m2"}, failover + "; the disk of m1 was set back", "the disk of m1 was not set back"},
		{Facts{Hung: "m2"}, failover + "; the disk of m1 takes no writes", "m1 did not hang"},
		{Facts{Always: true, MayLackEvent: true}, "are confirmed without a standby", "confirm=always has lapsed"},
	} {
		tt.facts.From = "m1"
		tt.facts.To = "m2"
		if got := fmt.Sprint(tt.facts.CheckEvents([]string{tt.event})); got != tt.want {
			t.Errorf("%q beside %+v: got %s, want %s", tt.event, tt.facts, got, tt.want)
		}
	}
}

func TestFalseRefusalsAreFound(t *testing.T) {
	refused := Order{ID: "a", Err: StatusError{Status: 503, RetryAfter: "1"}}
	for name, tt := range map[string]struct {
		orders []Order
		stored []string
		good   bool
	}{
		"not stored":          {[]Order{refused}, nil, true},
		"stored":              {[]Order{refused}, []string{"a"}, false},
		"stored by a retry":   {[]Order{refused, {ID: "a"}}, []string{"a"}, true},
		"without Retry-After": {[]Order{{Err: StatusError{Status: 503}}}, nil, false},
	} {
		if err := CheckRefusals(tt.orders, tt.stored); (err == nil) != tt.good {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
