package proxy

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/service/proxy/accessrule"
	"github.com/clusterd/clusterd/agent/service/proxy/meter"
	"github.com/clusterd/clusterd/agent/service/proxy/outage"
	"github.com/clusterd/clusterd/agent/service/proxy/visits"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// durationBounds are the upper bounds of the histogram's buckets. They are few, because each is a
// series for each route on each machine.
var durationBounds = [...]time.Duration{
	5 * time.Millisecond, 25 * time.Millisecond, 100 * time.Millisecond, 250 * time.Millisecond,
	time.Second, 2500 * time.Millisecond, 10 * time.Second, 30 * time.Second,
}

// counters are the part of a route that lasts from table to table.
type counters struct {
	name      string
	turn      atomic.Uint64
	waiting   atomic.Int64
	isNginx   atomic.Bool               // by its last answer
	starvedAt atomic.Pointer[time.Time] // of the first wait since a request last found an instance

	requests  [5]atomic.Uint64 // 1xx to 5xx
	denials   [accessrule.Reasons]atomic.Uint64
	durations histogram
	recent    meter.Meter

	tcpOpen  atomic.Int64 // connections that have an instance
	tcpEnded atomic.Uint64

	allRequests, writes outage.Watch

	visits   visits.Log
	baseline atomic.Pointer[baseline] // nil before the first table
}

func newCounters(r route.Route) *counters {
	return &counters{
		name:        r.String(),
		allRequests: outage.Watch{Route: r},
		writes:      outage.Watch{Route: r, OfWrites: true},
	}
}

type histogram struct {
	buckets   [len(durationBounds) + 1]atomic.Uint64
	totalTime atomic.Int64 // in microseconds
}

func (h *histogram) add(took time.Duration) {
	bucket, _ := slices.BinarySearch(durationBounds[:], took)
	h.buckets[bucket].Add(1)
	h.totalTime.Add(took.Microseconds())
}

func (c *counters) count(status int, took time.Duration, stream bool) {
	c.requests[min(max(status/100, 1), 5)-1].Add(1)
	if !stream {
		c.durations.add(took)
	}
}

// writeMetrics writes Prometheus's text format. Its client library would hold every series of a
// scrape in memory, which is more than the routes themselves take.
func (p *Proxy) writeMetrics(to io.Writer) {
	w := bufio.NewWriter(to)
	defer w.Flush()
	family := func(name, kind, help string) string {
		name = "clusterd_ingress_" + name
		fmt.Fprintf(w, "# HELP %s %s\n# TYPE %[1]s %[3]s\n", name, help, kind)
		return name
	}
	targets := slices.SortedFunc(p.routing.Load().targets, func(a, b *target) int { return strings.Compare(a.name, b.name) })
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)
	label := func(t *target) string { return `route="` + escape.Replace(t.name) + `"` }

	sites := slices.DeleteFunc(slices.Clone(targets), (*target).isTCP)
	name := family("requests_total", "counter", "Requests that have ended, by route and class of status code.")
	for _, t := range sites {
		for class := range t.requests {
			fmt.Fprintf(w, "%s{code=\"%dxx\",%s} %d\n", name, class+1, label(t), t.requests[class].Load())
		}
	}
	name = family("denied_requests_total", "counter", "Requests that the access rules of a route have refused, by reason.")
	for _, t := range targets {
		if t.isGuarded() {
			for reason := range accessrule.Reasons {
				fmt.Fprintf(w, "%s{reason=%q,%s} %d\n", name, reason, label(t), t.denials[reason].Load())
			}
		}
	}
	name = family("request_duration_seconds", "histogram", "Time from a request's header to the end of its answer, without streams.")
	for _, t := range sites {
		t.durations.write(w, name, label(t))
	}
	name = family("ready_instances", "gauge", "Instances that get a route's new requests.")
	for _, t := range targets {
		fmt.Fprintf(w, "%s{%s} %d\n", name, label(t), len(t.ready))
	}
	name = family("waiting_requests", "gauge", "Requests that wait for an instance.")
	for _, t := range targets {
		fmt.Fprintf(w, "%s{%s} %d\n", name, label(t), t.waiting.Load())
	}
	writeConfirmMetrics(w, targets, family, label)
	ports := slices.DeleteFunc(slices.Clone(targets), func(t *target) bool { return !t.isTCP() })
	name = family("tcp_connections", "gauge", "Connections of a TCP route that have an instance.")
	for _, t := range ports {
		fmt.Fprintf(w, "%s{%s} %d\n", name, label(t), t.tcpOpen.Load())
	}
	name = family("tcp_connections_total", "counter", "Connections of a TCP route that have ended.")
	for _, t := range ports {
		fmt.Fprintf(w, "%s{%s} %d\n", name, label(t), t.tcpEnded.Load())
	}
	fmt.Fprintln(w, family("unrouted_requests_total", "counter", "Redirects, checks, challenges and requests without a route."), p.unrouted.Load())
	fmt.Fprintln(w, family("connections", "gauge", "Open connections of clients."), p.clients.Len()+p.tcpClients.Len())
	name = family("refused_connections_total", "counter", "Connections that were closed because of a limit.")
	fmt.Fprintln(w, name, p.clients.Refused()+p.tcpClients.Refused())
	fmt.Fprintln(w, family("dropped_log_lines_total", "counter", "Requests that are missing in the access log."), p.Access.Dropped())

	expiries, problems := p.Certificates.Expiries(), p.Certificates.Problems()
	name = family("certificate_expiry_timestamp_seconds", "gauge", "When the certificate of a host expires.")
	for _, host := range slices.Sorted(maps.Keys(expiries)) {
		fmt.Fprintf(w, "%s{host=%q} %d\n", name, host, expiries[host].Unix())
	}
	name = family("certificate_failing", "gauge", "1 if the certificate of a host is missing or not renewed.")
	for _, host := range slices.Sorted(maps.Keys(p.routing.Load().hosts)) {
		if host.IsTCP() {
			continue
		}
		failing := 0
		if problems[host] != "" || expiries[host].IsZero() {
			failing = 1
		}
		fmt.Fprintf(w, "%s{host=%q} %d\n", name, host, failing)
	}
}

func (h *histogram) write(w io.Writer, name, label string) {
	var sum uint64
	for bucket := range h.buckets {
		bound := "+Inf"
		if bucket < len(durationBounds) {
			bound = fmt.Sprint(durationBounds[bucket].Seconds())
		}
		sum += h.buckets[bucket].Load()
		fmt.Fprintf(w, "%s_bucket{%s,le=%q} %d\n", name, label, bound, sum)
	}
	fmt.Fprintf(w, "%s_sum{%s} %g\n%[1]s_count{%[2]s} %[4]d\n", name, label, float64(h.totalTime.Load())/1e6, sum)
}
