package convert

import (
	"slices"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/unit"
)

// decideOlder leaves [X-Compose] out. Older release: it refuses the section to a deployer, and as the
// leader it restarts a unit that gains or loses it. So a project that has it keeps it.
func (p *project) decideOlder() {
	p.older = p.request.Deployed.Older
	for _, s := range p.request.Deployed.Services {
		p.older = p.older && !strings.Contains(s.Text, "\n["+unit.ComposeSection+"]\n")
	}
	if p.older {
		p.decide("older", "a control machine has an older clusterd, so names, health, order and limits work as in 0.3; apply again after its upgrade")
	}
}

func (t *text) dropComposeSection() {
	t.lines = slices.DeleteFunc(slices.Clone(t.lines), func(l line) bool { return l.Section == unit.ComposeSection })
}

// startWhenHealthy is how service_healthy works without the section. These lines of 0.3 also stay in
// a unit whose restart would lose data; see postpones.
func (s *service) startWhenHealthy() {
	timeout := ""
	if s.postponed {
		timeout = s.p.request.ImageVolumes[s.Name].StartTimeout
	}
	if s.p.older && s.p.demands[s.Name].awaited && !s.job {
		const start = 90 * time.Second // systemd's own limit
		timeout = seconds(start + s.untilUnhealthy())
	}
	if timeout != "" {
		s.flags(s.at("healthcheck"), "sdnotify=healthy")
		s.set(s.at("healthcheck"), "Service", "TimeoutStartSec", timeout)
	}
}

// untilUnhealthy is about how long docker would wait for the service to become healthy.
func (s *service) untilUnhealthy() time.Duration {
	h := s.HealthCheck
	if h == nil || len(h.Test) == 0 {
		return 5 * time.Minute // only the image knows
	}
	or := func(d *types.Duration, otherwise time.Duration) time.Duration {
		if d == nil || *d == 0 {
			return otherwise
		}
		return time.Duration(*d)
	}
	retries := uint64(3)
	if h.Retries != nil && *h.Retries > 0 {
		retries = min(*h.Retries, 10_000)
	}
	return or(h.StartPeriod, 0) + time.Duration(retries)*min(or(h.Interval, 30*time.Second), 24*time.Hour) + or(h.Timeout, 30*time.Second)
}
