package convert

import (
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/replaced"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// way is what to do about a kind of program that wants control of its machine.
type way struct{ images, fix string }

var socketWays = []way{
	{"traefik caddy nginx-proxy docker-gen acme-companion letsencrypt", "remove this service, and run clusterctl ingress enable: the other services' labels and VIRTUAL_HOST become routes, with certificates"},
	{"watchtower diun shepherd", "remove this service: clusterctl auto-update updates the services with the label com.centurylinklabs.watchtower.enable=true"},
	{"portainer dockge komodo swarmpit", "remove this service: clusterctl apply deploys compose files, and clusterctl status, journal and top show them"},
	{"dozzle logspout promtail alloy", "remove the mount: all output is in the journal, which clusterctl journal reads"},
	{"autoheal", "remove this service: write the units with clusterctl convert, and add HealthOnFailure=restart"},
	{"cadvisor", "remove this service: clusterctl top shows what units use"},
}

var privilegedWays = []way{
	{"home-assistant homeassistant", "remove it, keep network_mode: host, name each radio stick in devices, and add cap_add: [NET_ADMIN, NET_RAW]"},
	{"cadvisor", "remove this service: clusterctl top shows what units use"},
}

// wayFor returns the fix for the service's image.
func wayFor(s *types.ServiceConfig, ways []way, otherwise string) string {
	for _, w := range ways {
		if slices.ContainsFunc(strings.Fields(w.images), func(word string) bool { return strings.Contains(s.Image, word) }) {
			return w.fix
		}
	}
	return otherwise
}

func (s *service) refuseSocket(at compose.Place) {
	s.p.fail(at, "docker's socket is not available: it would give the container root access to its machine",
		wayFor(&s.ServiceConfig, socketWays, "remove it; a program that only lists containers, such as a dashboard, usually runs without it"))
}

func (m mounter) refuseSource(at compose.Place, source string, err error) {
	if replaced.IsSocket(source) {
		m.refuseSocket(at)
		return
	}
	what, fix := suggest.Split(err)
	if strings.Contains(source, "/dbus") {
		fix = "remove it; Home Assistant then needs a Bluetooth proxy for Bluetooth"
	} else if source == "/" {
		fix += ", or run a monitor of the machine as a plain service with Global=yes"
	}
	m.p.fail(at, what, wayFor(&m.ServiceConfig, socketWays[1:], fix))
}

// refusals are the keys without which a service would not do its work.
func (s *service) refusals() {
	if s.Privileged {
		s.p.fail(s.at("privileged"), "there are no privileged containers", wayFor(&s.ServiceConfig, privilegedWays, "name what it needs in cap_add, devices and volumes"))
	}
	if s.UseAPISocket {
		s.refuseSocket(s.at("use_api_socket"))
	}
	for _, r := range []struct {
		given    bool
		key, fix string
	}{
		{s.Provider != nil, "provider", "run that service elsewhere, and give its address in environment"},
		{len(s.Models) > 0, "models", "run the model in a service of its own"},
		{len(s.PreStart) > 0, "pre_start", "write a service for each step, and wait for it with depends_on and service_completed_successfully"},
		{s.VolumeDriver != "" && s.VolumeDriver != "local", "volume_driver", "remove it"},
	} {
		if r.given {
			s.p.fail(s.at(r.key), "it is not supported", r.fix)
		}
	}
}
