package composed

import (
	"slices"
	"strconv"

	"github.com/clusterd/clusterd/unit"
)

// The keys of the section, as the fields of [Service].
const (
	KeyService       = "Service"
	KeyAwaitsHealth  = "AwaitsHealth"
	KeyMustBeHealthy = "MustBeHealthy"
	KeyOptional      = "Optional"
	KeyRetries       = "Retries"
	KeyEndpointMode  = "EndpointMode"
	KeySeesReplicas  = "SeesReplicas"
)

// ModeDNSRR is the value of [KeyEndpointMode] for [Service.IsDirect].
const ModeDNSRR = "dnsrr"

// RetriesMax bounds [Service.Retries].
const RetriesMax = 90

// Service is what the section says. The zero value stands for a unit without it.
type Service struct {
	Name          string      // in the compose file
	After         []unit.Name // from After= of [Unit]
	AwaitsHealth  []string    // the services among those that have to be healthy, not only started
	MustBeHealthy bool        // another service requires that
	IsChecked     bool        // it has HealthCheck=, which restarts it, and so must pass
	Optional      bool        // all that depend on it start even if it fails
	Retries       uint32      // how often it may exit in a release that also starts other services
	IsDirect      bool        // its names resolve to the addresses of its replicas, and not to a service address
	SeesReplicas  bool        // for it, the names of all services with replicas resolve in that way
}

// NeedsItsCheck says that a check which has never passed fails an update too.
func (s Service) NeedsItsCheck() bool { return s.MustBeHealthy || s.IsChecked }

// Read returns the service that a unit's file stands for. f may be nil.
func Read(name unit.Name, f *unit.File) Service {
	last := func(key string) string {
		v, _ := f.Last(unit.ComposeSection, key)
		return v.Text
	}
	if f == nil || last(KeyService) == "" {
		return Service{}
	}
	retries, _ := strconv.ParseUint(last(KeyRetries), 10, 32)
	s := Service{
		Name: last(KeyService), Retries: uint32(min(retries, RetriesMax)),
		MustBeHealthy: last(KeyMustBeHealthy) == "yes", Optional: last(KeyOptional) == "yes",
		IsDirect: last(KeyEndpointMode) == ModeDNSRR, SeesReplicas: last(KeySeesReplicas) == "yes",
	}
	_, s.IsChecked = f.Last("X-Cluster", unit.HealthCheckKey)
	for _, v := range f.Values(unit.ComposeSection, KeyAwaitsHealth) {
		s.AwaitsHealth = append(s.AwaitsHealth, v.Text)
	}
	for _, d := range f.Dependencies(name) {
		if d.Kind == "After" {
			s.After = append(s.After, d.Unit)
		}
	}
	return s
}

// Exists says whether the unit is a service of a compose file.
func (s Service) Exists() bool { return s.Name != "" }

// AwaitsHealthOf says whether the condition for a dependency is service_healthy.
func (s Service) AwaitsHealthOf(other Service) bool {
	return slices.Contains(s.AwaitsHealth, other.Name)
}

// MayFinish reports whether a unit is a compose service that has done its work for good once its program
// exits with code 0. That holds unless it always restarts, or others need it to be healthy. f may be nil.
func MayFinish(name unit.Name, f *unit.File) bool {
	if s := Read(name, f); !s.Exists() || s.MustBeHealthy {
		return false
	}
	options, err := f.Options(name)
	return err == nil && options.MayExit && f.MayEnd()
}
