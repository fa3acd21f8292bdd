package traffic

import (
	"strings"
	"testing"
	"time"
)

func counted(requests, errors uint64, took time.Duration) Counted {
	c := Counts{Requests: requests, Errors: errors}
	for range requests {
		c.Time(took)
	}
	return Counted{Routes: map[string]Counts{"shop.test": c}}
}

func TestSum(t *testing.T) {
	quick := counted(40, 0, 3*time.Millisecond)
	for _, row := range []struct {
		name    string
		answers []Counted
		missing int
		want    string
	}{
		{"two proxies", []Counted{quick, counted(5, 5, 4*time.Second)}, 0, "45 5(11%) <5ms <5s"},
		{"rare errors", []Counted{counted(1000, 1, 2*time.Minute)}, 0, "1000 1(<1%) >60s >60s"},
		{"no requests", []Counted{{}, {}}, 0, "0 0  "},
		{"a proxy is missing", []Counted{quick}, 1, "40+ unknown <5ms <5ms"},
		{"errors are known all the same", []Counted{counted(9, 2, 0)}, 1, "9+ 2+ <1ms <1ms"},
		{"only an idle proxy answers", []Counted{{}}, 1, "unknown unknown unknown unknown"},
		{"there is no proxy", nil, 0, "unknown unknown unknown unknown"},
	} {
		s := Sum([]string{"shop.test"}, row.answers, row.missing).Routes["shop.test"]
		got := strings.Join([]string{s.RequestsText(), s.ErrorsText(), s.MedianText(), s.P95Text()}, " ")
		if got != row.want {
			t.Errorf("%s: got %q, want %q", row.name, got, row.want)
		}
	}
}

func TestSumLeavesOutRoutesThatTheCallerDoesNotSee(t *testing.T) {
	if report := Sum([]string{"blog.test"}, []Counted{counted(1, 0, 0)}, 0); len(report.Routes) != 1 {
		t.Errorf("got %+v", report)
	}
}
