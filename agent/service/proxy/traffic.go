package proxy

import (
	"errors"
	"time"

	"github.com/clusterd/clusterd/agent/service/proxy/accessrule"
	"github.com/clusterd/clusterd/agent/service/proxy/meter"
	"github.com/clusterd/clusterd/agent/service/proxy/outage"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/traffic"
)

// Traffic is the answer to [traffic.ProxyCall].
func (p *Proxy) Traffic() traffic.Counted {
	counted := traffic.Counted{Routes: map[string]traffic.Counts{}}
	for t := range p.routing.Load().targets {
		if counts := t.recent.Read(); counts.Requests > 0 {
			counted.Routes[t.name] = counts
		}
	}
	return counted
}

// countTraffic is for a request that has found its route, and has ended.
func (x *exchange) countTraffic(took time.Duration) {
	hasGivenUp := x.status == clientGone.status && took >= outage.GiveUpAfter
	if x.stream {
		took = meter.Untimed
	}
	x.target.recent.Add(took, hasGivenUp || ingress.IsServerError(x.status))
}

// countTraffic takes the result of [connection.connect]. A connection may stay for days, so it counts at once.
func (c *connection) countTraffic(err error) {
	isPortTest := err != nil && c.socket.HasLeftSilently()
	if c.target == nil || isPortTest {
		return
	}
	_, isDenied := errors.AsType[*accessrule.Denial](err)
	c.target.recent.Add(meter.Untimed, err != nil && !isDenied)
}
