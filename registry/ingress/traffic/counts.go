package traffic

import (
	"math"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// Period is how far back the counts go.
const Period = 5 * time.Minute

// The calls for traffic.
var (
	Call = rpc.Call[api.None, Report]{
		Method: "GET", Path: "/routes/traffic", Allow: api.ForViewers | api.ForDeployers,
		Summary: "The requests, errors and latency of each route in the last five minutes",
	}
	// LocalCall is how a control machine asks an ingress machine.
	LocalCall = rpc.Call[api.None, Counted]{
		Method: "GET", Path: "/local/ingress/traffic", Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "What this machine's proxy has counted in the last five minutes",
	}
	// ProxyCall is [LocalCall] on the proxy's control socket.
	ProxyCall = rpc.Call[api.None, Counted]{Method: "GET", Path: "/traffic"}
)

// latencyBounds are the upper bounds of the buckets of [Counts.Latencies]. Machines of two releases add up
// their buckets, so the bounds must stay as they are.
var latencyBounds = [...]time.Duration{
	time.Millisecond, 2 * time.Millisecond, 5 * time.Millisecond,
	10 * time.Millisecond, 20 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 200 * time.Millisecond, 500 * time.Millisecond,
	time.Second, 2 * time.Second, 5 * time.Second,
	10 * time.Second, 20 * time.Second, time.Minute,
}

// Counts are the requests of one route that have ended, or the connections of a TCP route.
type Counts struct {
	Requests uint64 `json:"requests"`
	Errors   uint64 `json:"errors"`
	// Latencies has the number of requests in each bucket; the last one is for all that took longer.
	Latencies []uint64 `json:"latencies,omitempty"`
}

// Counted has the counts of one proxy, by route. A route without requests is left out.
type Counted struct {
	Routes map[string]Counts `json:"routes,omitempty"`
}

// Time counts how long a request has taken.
func (c *Counts) Time(took time.Duration) {
	bucket, _ := slices.BinarySearch(latencyBounds[:], took)
	c.addLatencies(bucket, 1)
}

// Add adds other counts. c shares no memory with them afterwards.
func (c *Counts) Add(other Counts) {
	c.Requests += other.Requests
	c.Errors += other.Errors
	for bucket, n := range other.Latencies {
		c.addLatencies(min(bucket, len(latencyBounds)), n)
	}
}

func (c *Counts) addLatencies(bucket int, n uint64) {
	if c.Latencies == nil {
		c.Latencies = make([]uint64, len(latencyBounds)+1)
	}
	c.Latencies[bucket] += n
}

// percentile returns the range of the bucket by which a share of the requests has ended; zero without any.
func (c Counts) percentile(share float64) Range {
	var total, sum uint64
	for _, n := range c.Latencies {
		total += n
	}
	if total == 0 {
		return Range{}
	}
	rank := uint64(math.Ceil(share * float64(total)))
	bucket := slices.IndexFunc(c.Latencies, func(n uint64) bool {
		sum += n
		return sum >= rank
	})
	var r Range
	if bucket > 0 {
		r.AboveSeconds = latencyBounds[bucket-1].Seconds()
	}
	if bucket < len(latencyBounds) {
		r.AtMostSeconds = latencyBounds[bucket].Seconds()
	}
	return r
}
