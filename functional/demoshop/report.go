package demoshop

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// The goals for a power cut of the database's machine.
const (
	OutageMax = 30 * time.Second
	LossMax   = 5 * time.Second
)

// Release is what the customers saw of a release.
type Release struct {
	Took time.Duration
	// Confirmed counts the orders by their answer, such as "version 2".
	Confirmed map[string]int
	Failures  []error
}

func summarizeRelease(orders []order, took time.Duration) Release {
	r := Release{Took: took, Confirmed: map[string]int{}}
	for _, o := range orders {
		if o.err != nil {
			r.Failures = append(r.Failures, o.err)
		} else {
			r.Confirmed[o.answer]++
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

// PowerCut is what the customers saw of a power cut.
type PowerCut struct {
	// Outage lasts from the cut to the first confirmation after which no new order failed.
	Outage time.Duration
	Failed int
	// Lost counts the confirmed orders that the database lacks, and Loss is how long before the
	// cut the oldest of them was confirmed.
	Lost int
	Loss time.Duration
	// LostAfterCut counts those of them that were sent after the cut.
	LostAfterCut int
}

// summarizePowerCut compares orders, sorted by the time of their answers, with the stored IDs.
func summarizePowerCut(orders []order, cut time.Time, stored []string) (p PowerCut) {
	lastFailure := cut
	for _, o := range orders {
		switch {
		case o.err != nil && o.answered.After(cut):
			p.Failed++
			if o.sent.After(lastFailure) {
				lastFailure = o.sent
			}
		case o.err == nil && !slices.Contains(stored, o.id):
			p.Lost++
			p.Loss = max(p.Loss, cut.Sub(o.answered))
			if o.sent.After(cut) {
				p.LostAfterCut++
			}
		}
	}
	if i := slices.IndexFunc(orders, func(o order) bool { return o.err == nil && o.sent.After(lastFailure) }); i >= 0 {
		p.Outage = orders[i].answered.Sub(cut)
	}
	return p
}

func (p PowerCut) String() string {
	return fmt.Sprintf("Orders were taken again after %.1f s; %d failed until then. Confirmed orders lost: %d, from the last %.1f s.",
		p.Outage.Seconds(), p.Failed, p.Lost, p.Loss.Seconds())
}

// CheckLoss returns an error if an order is lost that is not from the last seconds before the cut.
func (p PowerCut) CheckLoss() error {
	if p.LostAfterCut > 0 {
		return errors.New("orders that were confirmed after the failover are lost")
	}
	if p.Loss > LossMax {
		return fmt.Errorf("%.1f s of orders are lost; the goal is at most %v", p.Loss.Seconds(), LossMax)
	}
	return nil
}

// CheckOutage returns an error if orders were not taken again in time. A busy host can cause that.
func (p PowerCut) CheckOutage() error {
	if p.Outage > OutageMax {
		return fmt.Errorf("no orders were taken for %.1f s; the goal is at most %v", p.Outage.Seconds(), OutageMax)
	}
	return nil
}
