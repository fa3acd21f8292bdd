package convert

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// swarmTemplate matches what Swarm fills in. Other text in braces is meant for the program.
var swarmTemplate = regexp.MustCompile(`\{\{[^{}]*\.(?:Service|Node|Task)\.(?:ID|Name|Labels|Hostname|Platform|Slot)\b[^{}]*\}\}`)

// swarmSign names a key that shows the file to be for docker stack deploy; empty if it is for compose.
// No file says which it is for.
func (p *project) swarmSign() (sign string) {
	restarts := false
	for _, name := range p.ServiceNames() {
		s := p.Services[name]
		if isOnlyForCompose(s) {
			return ""
		}
		sign = cmp.Or(sign, swarmKey(s))
		restarts = restarts || p.hasRestartKey(s)
	}
	for _, n := range p.Networks {
		if n.Driver == "overlay" {
			return "an overlay network"
		}
	}
	if restarts { // Swarm ignores that key, so its author has probably left it out elsewhere on purpose
		return ""
	}
	return sign
}

// hasRestartKey ignores the value that compose-go copies from deploy.restart_policy.
func (p *project) hasRestartKey(s types.ServiceConfig) bool {
	mayBeCopied := s.Deploy != nil && s.Deploy.RestartPolicy != nil
	return s.Restart != "" && (!mayBeCopied || p.IsWritten("services", s.Name, "restart"))
}

func isOnlyForCompose(s types.ServiceConfig) bool {
	for _, d := range s.DependsOn {
		if d.Condition != types.ServiceConditionStarted {
			return true
		}
	}
	return s.Image == "" || len(s.Profiles) > 0
}

func swarmKey(s types.ServiceConfig) string {
	if keys := otherKeys(s.Deploy, "mode replicas resources restart_policy"); len(keys) > 0 {
		return "deploy." + keys[0]
	} else if s.Deploy != nil && s.Deploy.Mode == "global" {
		return "deploy.mode"
	} else if swarmTemplate.MatchString(s.Hostname) {
		return "a template"
	}
	return ""
}

// defaultRestart is the policy of a service that names none.
func (s *service) defaultRestart() string {
	hasPolicy := s.Restart != "" || s.Deploy.RestartPolicy != nil
	runsOnce := s.job || s.xCluster.has("MayExit")
	if s.p.swarm == "" || hasPolicy || runsOnce {
		return ""
	}
	s.p.decide("restart", `services are restarted whenever they exit, as in Swarm, since the file has %s; for one that runs once, write restart_policy: {condition: none} in deploy`, s.p.swarm)
	return "any"
}

// fillTemplates replaces Swarm's templates in the text of one replica.
func (s *service) fillTemplates(t *text, slot string) {
	name := s.p.Name + "_" + s.Name
	if s.global { // Swarm puts the node's ID in the place of the slot
		slot = "%m"
	}
	values := map[string]string{
		".Service.Name": name, ".Task.Slot": slot, ".Task.Name": name + "." + slot,
		".Node.Hostname": "%H", ".Node.ID": "%m", ".Node.Platform.OS": "linux",
	}
	for i, l := range t.lines {
		if l.Key != "HostName" && l.Key != "Environment" {
			continue
		}
		t.lines[i].Value = swarmTemplate.ReplaceAllStringFunc(l.Value, func(template string) string {
			value, known := values[strings.Trim(template, "{ }")]
			if !known {
				s.p.warn(l.place, template+" is not filled in", "use one of "+strings.Join(slices.Sorted(maps.Keys(values)), ", "))
			}
			return cmp.Or(value, template)
		})
	}
}

// warnOfHiddenTemplates names the templates in secrets, which are the same for all replicas.
func (s *service) warnOfHiddenTemplates() {
	for _, name := range slices.Sorted(maps.Keys(s.Environment)) {
		if s.p.IsPrivate(s.Name, name) && swarmTemplate.MatchString(*s.Environment[name]) {
			s.p.warn(s.at("environment", name), "its template is not filled in, since the value is a secret", "write the whole value in the compose file")
		}
	}
}
