package customers

import (
	"fmt"
	"net/http"
	"slices"
	"time"
)

func (o Order) String() string {
	outcome := "confirmed"
	if o.Err != nil {
		outcome = o.Err.Error()
	}
	return fmt.Sprintf("order %s, sent at %s, after %.3f s: %s", o.ID, o.Sent.Format("15:04:05.000"), o.Answered.Sub(o.Sent).Seconds(), outcome)
}

// Failed returns the orders that were not confirmed.
func Failed(orders []Order) []Order {
	return slices.DeleteFunc(slices.Clone(orders), func(o Order) bool { return o.Err == nil })
}

// Lost returns the confirmed orders whose IDs are not stored.
func Lost(orders []Order, stored []string) []Order {
	present := setOf(stored)
	return slices.DeleteFunc(slices.Clone(orders), func(o Order) bool { return o.Err != nil || present[o.ID] })
}

func setOf(ids []string) map[string]bool {
	set := map[string]bool{}
	for _, id := range ids {
		set[id] = true
	}
	return set
}

// Kept returns the confirmed orders whose IDs are stored.
func Kept(orders []Order, stored []string) []Order {
	present := setOf(stored)
	return slices.DeleteFunc(slices.Clone(orders), func(o Order) bool { return o.Err != nil || !present[o.ID] })
}

// CheckRefusals returns an error if a 503 lacks Retry-After, or if an order is stored that only got 503.
func CheckRefusals(orders []Order, stored []string) error {
	unexplained := setOf(stored)
	var refused []Order
	for _, o := range orders {
		if o.Refusal().Status == http.StatusServiceUnavailable {
			refused = append(refused, o)
		} else {
			delete(unexplained, o.ID)
		}
	}
	for _, o := range refused {
		if unexplained[o.ID] {
			return fmt.Errorf("a refused order is stored: %v", o)
		}
		if o.Refusal().RetryAfter == "" {
			return fmt.Errorf("a refusal lacks Retry-After: %v", o)
		}
	}
	return nil
}

// Span is the shortest time in which all the orders can have been written.
func Span(orders []Order) time.Duration {
	if len(orders) == 0 {
		return 0
	}
	first := slices.MinFunc(orders, func(a, b Order) int { return a.Answered.Compare(b.Answered) })
	last := slices.MaxFunc(orders, func(a, b Order) int { return a.Sent.Compare(b.Sent) })
	return max(0, last.Sent.Sub(first.Answered))
}

// LongestPause is the longest time between two confirmations.
func LongestPause(orders []Order) (longest time.Duration) {
	var times []time.Time
	for _, o := range orders {
		if o.Err == nil {
			times = append(times, o.Answered)
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	for i := 1; i < len(times); i++ {
		longest = max(longest, times[i].Sub(times[i-1]))
	}
	return longest
}

// Waits returns how long each order took, the shortest first.
func Waits(orders []Order) []time.Duration {
	var waits []time.Duration
	for _, o := range orders {
		waits = append(waits, o.Answered.Sub(o.Sent))
	}
	slices.Sort(waits)
	return waits
}
