package convert

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/replaced"
)

// leftOut is what remains of the services whose work the cluster does.
type leftOut struct {
	proxies []*service // their labels may define middlewares, and access rule hosts
	// unread is the proxy, with the part of it, that may guard all routes; empty: none does.
	unread      string
	needsEnable bool
	healLabels  []string // by which autoheal chooses its services
	hadOfelia   bool
}

func replacement(kind replaced.Kind) string {
	switch kind {
	case replaced.Companion:
		return "the ingress gets the certificates"
	case replaced.Watchtower:
		return "nothing is updated by itself; clusterctl compose up --pull always releases newer images, and a timer can run clusterctl auto-update for the services with the label com.centurylinklabs.watchtower.enable=true"
	case replaced.Autoheal:
		return "the services of this project that it would watch are restarted when they become unhealthy"
	case replaced.Ofelia:
		return "its jobs do not run; write a service for each, with for example x-cluster: {OnCalendar: daily}"
	case replaced.SocketProxy:
		return "so are the services that call it"
	}
	return "after clusterctl ingress enable, the ingress serves the routes of labels and VIRTUAL_HOST, on ports 80 and 443"
}

// leaveOut takes those services out of the project, before any is converted.
func (p *project) leaveOut() {
	p.heedOtherProfiles()
	found := replaced.Find(p.Services)
	nothingRemains := len(found) == len(p.Services)
	for _, name := range slices.Sorted(maps.Keys(found)) {
		s := p.unreadService(p.Services[name])
		kind := found[name]
		delete(p.Services, name)
		p.decide("left out", "%s is left out, since it needs docker's socket: %s", name, replacement(kind))
		if nothingRemains {
			p.fail(s.at(), "it is left out, since docker's socket is not available, and the project has nothing else to run", replacement(kind))
		}
		switch {
		case kind.IsProxy():
			p.leaveOutProxy(s)
		case kind == replaced.Autoheal:
			p.left.healLabels = append(p.left.healLabels, cmp.Or(s.Environment.ToMapping()["AUTOHEAL_CONTAINER_LABEL"], "autoheal"))
		case kind == replaced.Ofelia:
			p.left.hadOfelia = true
		}
	}
}

// heedOtherProfiles reads the proxies that are not chosen: the labels were written for them, and
// may rely on their access rules.
func (p *project) heedOtherProfiles() {
	found := replaced.Find(p.AllServices())
	for _, name := range slices.Sorted(maps.Keys(p.DisabledServices)) {
		if found[name].IsProxy() {
			s := p.unreadService(p.DisabledServices[name])
			p.leaveOutProxy(s)
			if len(s.EnvFiles) > 0 { // those of other profiles are not read
				p.left.unread = cmp.Or(p.left.unread, name+" may protect it with its env_file")
			}
		}
	}
}

func (p *project) leaveOutProxy(s *service) {
	p.left.proxies = append(p.left.proxies, s)
	p.left.needsEnable = p.left.needsEnable || replaced.NeedsEnable(s.ServiceConfig)
	if part := replaced.Unread(s.ServiceConfig); part != "" {
		p.left.unread = cmp.Or(p.left.unread, s.Name+" may protect it with "+part)
		p.warn(s.at(), "the ingress has no route or access rule from "+part, "check the route lines in the plans of other projects behind this proxy, since those are not held back")
	}
}

// takeOver does for the service what the ones that are left out did, or says that nothing does.
func (s *service) takeOver() {
	watches := func(label string) bool { return label == "all" || s.Labels[label] == "true" }
	optsOut := s.Labels["autoheal"] == "False" || s.job
	if !optsOut && slices.ContainsFunc(s.p.left.healLabels, watches) {
		s.flags(s.at("healthcheck"), "health-on-failure=restart")
	}
	for _, key := range slices.Sorted(maps.Keys(s.Labels)) {
		if s.p.left.hadOfelia && strings.HasPrefix(key, "ofelia.job-") && strings.HasSuffix(key, ".schedule") {
			s.p.warn(s.at("labels", key), "this job does not run", "write a service for it, with OnCalendar in x-cluster")
		}
	}
}

// doubt says why a route of the service needs the user's confirmation; empty if it doesn't.
func (pub *publisher) doubt() string {
	enabled := pub.Labels["traefik.enable"]+pub.Deploy.Labels["traefik.enable"] != ""
	if pub.p.left.needsEnable && !enabled {
		return cmp.Or(pub.p.left.unread, "Traefik would not serve it without the label traefik.enable")
	}
	return pub.p.left.unread
}
