package demoshop

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/customers"
)

var cut = time.Unix(1000, 0)

// parse reads orders such as "kept -1 0": their fate, and when they were sent and answered, in
// seconds from the cut.
func parse(t *testing.T, text string) (orders []customers.Order, stored []string) {
	for line := range strings.SplitSeq(text, ", ") {
		var fate string
		var sent, answered time.Duration
		if _, err := fmt.Sscan(line, &fate, &sent, &answered); err != nil {
			t.Fatal(err)
		}
		o := customers.Order{ID: line, Sent: cut.Add(sent * time.Second), Answered: cut.Add(answered * time.Second)}
		switch fate {
		case "kept":
			stored = append(stored, o.ID)
		case "failed":
			o.Err = errors.New("status 502")
		}
		orders = append(orders, o)
	}
	return orders, stored
}

func TestPowerCutIsJudged(t *testing.T) {
	for _, c := range []struct {
		name, orders  string
		want          PowerCut
		tooLong, lost bool
	}{
		{
			name: "the limit is just kept", orders: "kept -7 -7, kept -1 -1, failed -1 9, failed 9 19, kept 19 30",
			want: PowerCut{Outage: 30 * time.Second, Failed: 2},
		},
		{
			name: "an old order is lost among kept ones", orders: "lost -6 -6, kept -1 -1, kept 1 20", lost: true,
			want: PowerCut{Outage: 20 * time.Second, Lost: 1},
		},
		{
			name: "an order after the failover is lost", orders: "lost 1 20, kept 21 21", lost: true,
			want: PowerCut{Outage: 20 * time.Second, Lost: 1},
		},
		{
			name: "a relapse belongs to the outage", orders: "failed 1 2, kept 20 20, failed 21 22, kept 31 31", tooLong: true,
			want: PowerCut{Outage: 31 * time.Second, Failed: 2},
		},
	} {
		orders, stored := parse(t, c.orders)
		got := summarizePowerCut(orders, cut, stored)
		if got != c.want || (got.CheckOutage() != nil) != c.tooLong || (got.CheckLoss() != nil) != c.lost {
			t.Errorf("%s: got %#v, %v, %v; want %#v", c.name, got, got.CheckOutage(), got.CheckLoss(), c.want)
		}
	}
}

func TestReleaseIsJudged(t *testing.T) {
	old, next, failed := customers.Order{Answer: "version 1"}, customers.Order{Answer: "version 2"}, customers.Order{Err: errors.New("status 502")}
	for name, c := range map[string]struct {
		orders []customers.Order
		good   bool
	}{
		"both versions confirm":        {[]customers.Order{old, next}, true},
		"one order fails":              {[]customers.Order{old, failed, next}, false},
		"the new version never serves": {[]customers.Order{old, old}, false},
	} {
		if err := summarizeRelease(c.orders, 0).Check(); (err == nil) != c.good {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
