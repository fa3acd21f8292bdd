package convert

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/composed"
)

// Under docker, a service's name resolves to the addresses of its replicas. That can't be the default
// here: those change at each move, and programs such as nginx resolve a name only once.

var (
	// scrapes matches the programs that take each address of a name for one server, and look it up again.
	scrapes = regexp.MustCompile(`prometheus|vmagent|victoria-metrics|alloy|opentelemetry-collector`)
	// discovers matches the programs that do so only with some settings.
	discovers = regexp.MustCompile(`haproxy|envoy`)
	announces = regexp.MustCompile(`(?i)announce.hostnames\W+yes`)
	isRedis   = regexp.MustCompile(`^(redis|valkey|keydb)(-server|-stack|-stack-server)?$`)
)

// endpoints decides what the names of the services resolve to.
func (p *project) endpoints() {
	hasSentinel := slices.ContainsFunc(p.services, func(s *service) bool { return isSentinel(&s.ServiceConfig) })
	tracksAddresses := hasSentinel && !p.announcesNames()
	discoverer := slices.IndexFunc(p.services, func(s *service) bool {
		return discovers.MatchString(programOf(&s.ServiceConfig))
	})
	for i, s := range p.services {
		at := s.at("deploy.endpoint_mode")
		if scrapes.MatchString(programOf(&s.ServiceConfig)) && s.NetworkMode == "" {
			s.seeReplicas()
		}
		switch mode := s.Deploy.EndpointMode; {
		case mode == composed.ModeDNSRR:
			s.resolveDirectly("")
		case mode != "" && mode != "vip":
			p.noEffect(at, "write vip or dnsrr")
		case mode == "vip", s.NetworkMode != "":
		case tracksAddresses && isRedis.MatchString(programOf(&s.ServiceConfig)) && !isSentinel(&s.ServiceConfig):
			// Sentinel would know a former primary by two addresses, and later make it a replica of itself.
			s.resolveDirectly("; Sentinel needs that, and deploy.endpoint_mode: vip turns it off")
		case s.hasReplicas() && discoverer >= 0 && discoverer != i:
			p.decide("names", "%[1]s resolves to one address for all replicas; if %[2]s is to see each, set deploy.endpoint_mode: dnsrr, or look up tasks.%[1]s",
				s.Name, p.services[discoverer].Name)
		}
	}
}

func (s *service) hasReplicas() bool { return s.replicas > 1 || s.global }

// seeReplicas gives docker's answers to this service alone. Replicas may come later by compose scale,
// or with another project.
func (s *service) seeReplicas() {
	s.set(s.at("image"), unit.ComposeSection, composed.KeySeesReplicas, "yes")
	if slices.ContainsFunc(s.p.services, (*service).hasReplicas) {
		s.p.decide("names", "for %s, the name of a service with replicas resolves to each of them, as under docker", s.Name)
	}
}

func (s *service) resolveDirectly(why string) {
	s.set(s.at("deploy.endpoint_mode"), unit.ComposeSection, composed.KeyEndpointMode, composed.ModeDNSRR)
	s.p.decide("names", "%s resolves to its containers' own addresses, which change when they move%s", s.Name, why)
}

// programOf is the last part of the image's name, or the service's name if it only has build.
func programOf(s *types.ServiceConfig) string {
	if s.Image == "" {
		return s.Name
	}
	name, _, _ := strings.Cut(path.Base(s.Image), "@")
	name, _, _ = strings.Cut(name, ":")
	return name
}

// isSentinel says whether a service runs the Sentinel of Redis or Valkey.
func isSentinel(s *types.ServiceConfig) bool {
	words := slices.Concat([]string{s.Name, programOf(s)}, s.Entrypoint, s.Command)
	isOfRedis := s.Build != nil || isRedis.MatchString(strings.TrimSuffix(programOf(s), "-sentinel"))
	return isOfRedis && strings.Contains(strings.Join(words, " "), "sentinel")
}

// announcesNames says whether the compose file has Sentinel know its servers by name. Service
// addresses then serve it better, since they also resolve while a server is down.
func (p *project) announcesNames() bool {
	var settings []string
	for _, s := range p.services {
		settings = slices.Concat(settings, s.Entrypoint, s.Command, s.Environment.ToMapping().Values())
	}
	for _, config := range p.Configs {
		settings = append(settings, config.Content)
	}
	return announces.MatchString(strings.Join(settings, " "))
}
