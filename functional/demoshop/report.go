package demoshop

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/customers"
)

// OutageMax is how long a test lets a power cut of the database's machine stop the orders. It leaves
// room for a busy host; BenchmarkConfirmedFailover has the goals.
const OutageMax = 30 * time.Second

// Release is what the customers saw of a release.
type Release struct {
	Took time.Duration
	// Confirmed counts the orders by their answer, such as "version 2".
	Confirmed map[string]int
	Failures  []error
}

func summarizeRelease(orders []customers.Order, took time.Duration) Release {
	r := Release{Took: took, Confirmed: map[string]int{}}
	for _, o := range orders {
		if o.Err != nil {
			r.Failures = append(r.Failures, o.Err)
		} else {
			r.Confirmed[o.Answer]++
		}
	}
	return r
}

func (r Release) String() string {
	var counts []string
	for _, answer := range slices.Sorted(maps.Keys(r.Confirmed)) {
		counts = append(counts, fmt.Sprintf("%d by %s", r.Confirmed[answer], answer))
	}
	return fmt.Sprintf("The release took %.1f s. Orders confirmed: %s. Failed: %d.", r.Took.Seconds(), strings.Join(counts, ", "), len(r.Failures))
}

// Check returns an error unless all orders were confirmed, by an old and a new version.
func (r Release) Check() error {
	if len(r.Failures) > 0 {
		return fmt.Errorf("%d orders failed in the release; the first: %w", len(r.Failures), r.Failures[0])
	}
	if len(r.Confirmed) != 2 {
		return fmt.Errorf("want orders of two versions, got %v", r.Confirmed)
	}
	return nil
}

// PowerCut is what the customers saw of a power cut, or of a partition.
type PowerCut struct {
	// Outage lasts from the cut to the first confirmation after which no new order failed.
	Outage time.Duration
	Failed int
	// Lost counts the confirmed orders that the database lacks.
	Lost int
}

// summarizePowerCut compares orders, sorted by the time of their answers, with the stored IDs.
func summarizePowerCut(orders []customers.Order, cut time.Time, stored []string) (p PowerCut) {
	lastFailure := cut
	for _, o := range orders {
		if o.Err == nil || !o.Answered.After(cut) {
			continue
		}
		p.Failed++
		if o.Sent.After(lastFailure) {
			lastFailure = o.Sent
		}
	}
	p.Lost = len(customers.Lost(orders, stored))
	if i := slices.IndexFunc(orders, func(o customers.Order) bool { return o.Err == nil && o.Sent.After(lastFailure) }); i >= 0 {
		p.Outage = orders[i].Answered.Sub(cut)
	}
	return p
}

func (p PowerCut) String() string {
	return fmt.Sprintf("Orders were taken again after %.1f s; %d failed until then. Confirmed orders lost: %d.", p.Outage.Seconds(), p.Failed, p.Lost)
}

// CheckLoss returns an error if a confirmed order is lost.
func (p PowerCut) CheckLoss() error {
	if p.Lost > 0 {
		return fmt.Errorf("%d confirmed orders are lost", p.Lost)
	}
	return nil
}

// CheckOutage returns an error if orders were not taken again in time. A busy host can cause that.
func (p PowerCut) CheckOutage() error {
	if p.Outage > OutageMax {
		return fmt.Errorf("no orders were taken for %.1f s; the limit is %v", p.Outage.Seconds(), OutageMax)
	}
	return nil
}
