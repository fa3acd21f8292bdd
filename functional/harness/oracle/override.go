package oracle

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/functional/harness/oracle/containerview"
)

// override returns a second compose file, which configures the probes. The first stays as it was written.
func (m *member) override(version int, hasOverlays bool) string {
	var text strings.Builder
	text.WriteString("services:\n")
	for _, s := range m.services() {
		listen := []string{fmt.Sprint("tcp:", m.port[s.Name])}
		for _, port := range triedPorts(s) {
			listen = append(listen, fmt.Sprint(port.Protocol, ":", port.Target))
		}
		for _, port := range routedPorts(s) {
			listen = append(listen, "tcp:"+port)
		}
		lines := []string{
			fmt.Sprintf("environment: {%s: %q, %s: %q, PROBE_VERSION: '%d'}", containerview.Identity, m.identity(s.Name), containerview.Listen, strings.Join(listen, " "), version),
			"x-cluster: {UpdateSettle: '0'}",
		}
		if ports := slices.Clone(s.Ports); len(m.moved) > 0 && len(ports) > 0 {
			for i, port := range ports {
				ports[i].Published = cmp.Or(m.moved[port.Published], port.Published)
			}
			list, _ := json.Marshal(ports) // strings and numbers can't fail
			lines = append(lines, "ports: !override "+string(list))
		}
		if m.foreign {
			lines = append(lines, m.replacements(s)...)
		}
		fmt.Fprintf(&text, "  %q:\n    %s\n", s.Name, strings.Join(lines, "\n    "))
	}
	var bridges []string
	for key, network := range m.model.Networks {
		if network.Driver == "overlay" && !hasOverlays && !bool(network.External) {
			bridges = append(bridges, fmt.Sprintf("%q: {driver: bridge}", key))
		}
	}
	fmt.Fprintf(&text, "networks: {%s}\n", strings.Join(bridges, ", "))
	return text.String()
}

var routedPort = regexp.MustCompile(`(?i)(?:server\.port=|upstreams (?:https? )?|VIRTUAL_PORT=)(\d+)`)

// routedPorts returns the ports that a proxy may call. A release fails if nothing listens there.
func routedPorts(s types.ServiceConfig) []string {
	if s.NetworkMode != "" && s.NetworkMode != "bridge" {
		return nil // in a shared network stack, they may be another service's
	}
	deploy := cmp.Or(s.Deploy, &types.DeployConfig{})
	settings := slices.Concat(types.Mapping(s.Labels).Values(), types.Mapping(deploy.Labels).Values(), s.Environment.ToMapping().Values())
	ports := slices.Clone(s.Expose)
	for _, found := range routedPort.FindAllStringSubmatch(strings.Join(settings, "\n"), -1) {
		ports = append(ports, found[1])
	}
	return append(ports, "80")
}
