package convert

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/composed"
)

// retryTime is about how long a service may keep exiting in a release.
const retryTime = 90 * time.Second

// demand is what the other services ask of one in depends_on.
type demand struct{ required, healthy, completed bool }

// demandsOf has an entry for each service that another depends on.
func demandsOf(services types.Services) map[string]demand {
	all := map[string]demand{}
	for _, s := range services {
		for name, on := range s.DependsOn {
			d := all[name]
			d.required = d.required || on.Required
			d.healthy = d.healthy || on.Required && on.Condition == types.ServiceConditionHealthy
			d.completed = d.completed || on.Condition == types.ServiceConditionCompletedSuccessfully
			all[name] = d
		}
	}
	return all
}

// conditions tells the engine how the service waits, and how it is waited for. systemd is told
// nothing of health: it would end a program that takes too long.
func (s *service) conditions() {
	s.set(s.place, unit.ComposeSection, composed.KeyService, s.Name)
	for _, name := range slices.Sorted(maps.Keys(s.DependsOn)) {
		if _, exists := s.p.Services[name]; exists && s.DependsOn[name].Condition == types.ServiceConditionHealthy {
			s.set(s.at("depends_on", name), unit.ComposeSection, composed.KeyAwaitsHealth, name)
		}
	}
	switch d, demanded := s.p.demands[s.Name]; {
	case d.healthy && isCheckDisabled(&s.ServiceConfig):
		s.p.fail(s.at("healthcheck"), "it is disabled, but another service depends on this one with service_healthy", "write service_started there")
	case d.healthy && !s.job:
		s.set(s.at("healthcheck"), unit.ComposeSection, composed.KeyMustBeHealthy, "yes")
	case demanded && !d.required:
		s.set(s.place, unit.ComposeSection, composed.KeyOptional, "yes")
	}
	s.imageVolumes.keepStartTimeout()
}

func isCheckDisabled(s *types.ServiceConfig) bool {
	h := s.HealthCheck
	return h != nil && (h.Disable || len(h.Test) > 0 && h.Test[0] == "NONE")
}

// allowRetries is for a service that is restarted after a delay. Unless its depends_on waits until
// the others are ready, it may rely on that.
func (s *service) allowRetries(delay time.Duration) {
	waitsForAll := len(s.DependsOn) > 0
	for _, on := range s.DependsOn {
		waitsForAll = waitsForAll && on.Condition != types.ServiceConditionStarted
	}
	if !waitsForAll && !s.job && len(s.p.Services) > 1 {
		s.set(s.at("restart"), unit.ComposeSection, composed.KeyRetries, strconv.Itoa(int(max(retryTime/delay, 1))))
	}
}
