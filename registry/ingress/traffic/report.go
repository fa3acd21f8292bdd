package traffic

import (
	"fmt"
	"time"

	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Report is the answer of [Call].
type Report struct {
	// Routes lacks the routes of which nothing is known: those without requests, while a proxy is Missing.
	Routes map[string]*Summary `json:"routes,omitempty"`
	// Answered and Missing count the ingress machines.
	Answered int `json:"answered"`
	Missing  int `json:"missing"`
	// MissingHosts names the missing ones. A deployer gets no names.
	MissingHosts []string `json:"missingHosts,omitempty"`
}

// Summary is the traffic of one route in the last [Period]. Nil means that it is not known.
type Summary struct {
	Requests uint64 `json:"requests"`
	// Errors are server errors, and requests whose client gave up after seconds.
	Errors uint64 `json:"errors"`
	// Median and P95 are absent if no request was timed, as on a TCP route.
	Median Range `json:"median,omitzero"`
	P95    Range `json:"p95,omitzero"`
	// Partial says that a proxy has not answered, so that the counts are lower bounds.
	Partial bool `json:"partial,omitempty"`
}

// Range contains a latency, which the proxies only sort into buckets.
type Range struct {
	AboveSeconds  float64 `json:"aboveSeconds"`
	AtMostSeconds float64 `json:"atMostSeconds,omitempty"` // zero: it has no upper bound
}

// Sum adds up the answers of proxies for some routes. missing is the number of proxies without an answer.
func Sum(routes []string, answers []Counted, missing int) Report {
	report := Report{Routes: map[string]*Summary{}, Answered: len(answers), Missing: missing}
	for _, name := range routes {
		var sum Counts
		for _, answer := range answers {
			sum.Add(answer.Routes[name])
		}
		isComplete := missing == 0 && len(answers) > 0
		if isComplete || sum.Requests > 0 {
			report.Routes[name] = &Summary{
				Requests: sum.Requests, Errors: sum.Errors, Partial: !isComplete,
				Median: sum.percentile(0.5), P95: sum.percentile(0.95),
			}
		}
	}
	return report
}

// Gap says why the counts are incomplete; empty if no proxy is missing.
func (r Report) Gap() string {
	switch {
	case r.Missing == 0:
		return ""
	case len(r.MissingHosts) == 0:
		return "the traffic through some ingress machines is not known: their proxies did not answer"
	}
	return "the traffic through " + phrase.SomeOf(r.MissingHosts) + " is not known: the proxy did not answer"
}

const unknown = "unknown"

// RequestsText is one word, such as 120, or 120+ for a lower bound.
func (s *Summary) RequestsText() string {
	switch {
	case s == nil:
		return unknown
	case s.Partial:
		return fmt.Sprint(s.Requests, "+")
	}
	return fmt.Sprint(s.Requests)
}

// ErrorsText is one word, such as 0, 8(18%), or 8+ for a lower bound.
func (s *Summary) ErrorsText() string {
	switch {
	case s == nil, s.Partial && s.Errors == 0:
		return unknown
	case s.Partial:
		return fmt.Sprint(s.Errors, "+")
	case s.Errors == 0:
		return "0"
	case 100*s.Errors < s.Requests:
		return fmt.Sprint(s.Errors, "(<1%)")
	}
	return fmt.Sprintf("%d(%.0f%%)", s.Errors, 100*float64(s.Errors)/float64(s.Requests))
}

// MedianText is one word, such as <20ms; empty if no request was timed.
func (s *Summary) MedianText() string {
	if s == nil {
		return unknown
	}
	return s.Median.String()
}

// P95Text is MedianText for the 95th percentile.
func (s *Summary) P95Text() string {
	if s == nil {
		return unknown
	}
	return s.P95.String()
}

func (r Range) String() string {
	switch {
	case r == Range{}:
		return ""
	case r.AtMostSeconds == 0:
		return fmt.Sprintf(">%gs", r.AboveSeconds)
	case r.AtMostSeconds < time.Second.Seconds():
		return fmt.Sprintf("<%.0fms", 1000*r.AtMostSeconds)
	}
	return fmt.Sprintf("<%gs", r.AtMostSeconds)
}
