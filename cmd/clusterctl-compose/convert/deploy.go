package convert

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/unit/run"
)

// replicasMax bounds the replicas of a service: each is named in the units that depend on it.
const replicasMax = 10_000

// count finds out how many copies of the service run, and whether it is a job.
func (s *service) count() {
	s.replicas, s.global, s.job = s.GetScale(), strings.HasPrefix(s.Deploy.Mode, "global"), strings.HasSuffix(s.Deploy.Mode, "-job")
	for _, l := range s.xCluster.lines {
		if n, err := strconv.Atoi(l.Value); l.Key == "Instances" && err == nil {
			s.replicas = n
		} else if l.Key == "Instances" {
			s.p.fail(l.place, "it is not a number", "write how many replicas run")
		} else if l.Key == "Global" {
			s.global, _ = run.ParseBool(l.Value)
		}
	}
	s.xCluster.lines = slices.DeleteFunc(s.xCluster.lines, func(l line) bool { return l.Key == "Instances" })
	if n, given := s.p.request.Scale[s.Name]; given {
		if s.replicas = n; n > 1 && s.ContainerName != "" {
			s.p.fail(s.at("container_name"), "replicas can't have the same name", "remove it")
		}
	}
	if !slices.Contains([]string{"", "replicated", "global", "replicated-job", "global-job"}, s.Deploy.Mode) {
		s.p.fail(s.at("deploy.mode"), s.Deploy.Mode+" is not a mode", "write replicated, global, replicated-job or global-job")
	}
	switch {
	case s.replicas < 0 || s.replicas > replicasMax:
		s.p.fail(s.at("deploy.replicas"), "the number is out of range", "write 0 to "+strconv.Itoa(replicasMax))
		s.replicas = 1
	case s.global && s.replicas != 1:
		s.p.noEffect(s.at("deploy.replicas"), "a global service runs once on each machine")
		s.replicas = 1
	}
	s.job = s.job || s.p.demands[s.Name].completed
}

// shape decides which units the service has. Its mounts are known by then.
func (s *service) shape() {
	s.numbered = s.naming.areSeparateUnits()
	if s.global {
		s.set(s.at("deploy.mode"), cluster, "Global", "yes")
	}
	if s.replicas == 0 {
		s.set(s.at("deploy.replicas"), cluster, "Start", "no")
	}
	if s.job {
		s.set(s.place, "Service", "Type", "oneshot")
	}
	const known = "mode replicas labels update_config resources restart_policy placement endpoint_mode"
	s.unused("deploy", otherKeys(s.Deploy, known))
}

func (s *service) restart() {
	at, delay, window := s.at("restart"), 5*time.Second, "infinity" // with that delay, systemd never gives up by itself
	policy, tries, _ := strings.Cut(cmp.Or(s.Restart, s.defaultRestart()), ":")
	if r := s.Deploy.RestartPolicy; r != nil {
		at, policy, tries = s.at("deploy.restart_policy"), cmp.Or(r.Condition, "any"), ""
		if r.MaxAttempts != nil {
			tries = strconv.FormatUint(*r.MaxAttempts, 10)
		}
		if r.Delay != nil {
			delay = time.Duration(*r.Delay)
		}
		if r.Window != nil && *r.Window > 0 {
			window = seconds(time.Duration(*r.Window))
		}
	}
	if !s.job && !slices.Contains([]string{"always", "unless-stopped", "any"}, policy) { // nothing else marks a task that runs once
		s.set(at, cluster, "MayExit", "yes")
	}
	switch policy {
	case "", "no", "none", "false":
		return
	case "always", "unless-stopped", "any":
		policy = map[bool]string{true: "on-failure", false: "always"}[s.job]
	case "on-failure":
	default:
		s.p.fail(at, policy+" is not a policy", "write no, on-failure, always or unless-stopped")
		return
	}
	s.set(at, "Service", "Restart", policy)
	s.set(at, "Service", "RestartSec", seconds(max(delay, time.Second)))
	s.allowRetries(max(delay, time.Second))
	if n, err := strconv.ParseUint(cmp.Or(tries, "0"), 10, 31); err != nil {
		s.p.fail(at, tries+" is not a number of attempts", "write for example on-failure:3")
	} else if n > 0 {
		s.set(at, "Unit", "StartLimitIntervalSec", window)
		s.set(at, "Unit", "StartLimitBurst", strconv.FormatUint(n+1, 10))
	} else if delay < 5*time.Second {
		s.set(at, "Unit", "StartLimitIntervalSec", "0")
	}
}

// dependencies order the units. Unlike Requires=, depends_on ties a service neither to another's
// machine nor to its life.
func (s *service) dependencies() {
	for _, name := range slices.Sorted(maps.Keys(s.DependsOn)) {
		at, other := s.at("depends_on", name), s.p.service(name)
		if other == nil || other.replicas == 0 {
			continue // it is optional, or does not run
		}
		for _, unit := range other.names() {
			s.set(at, "Unit", "After", unit+".service")
		}
		linked := slices.ContainsFunc(s.Links, func(link string) bool { return strings.Split(link, ":")[0] == name })
		if implied := s.NetworkMode == types.ServicePrefix+name || s.Ipc == types.ServicePrefix+name || linked; s.DependsOn[name].Restart && !implied {
			s.p.noEffect(s.at("depends_on", name, "restart"), name+" keeps its address when it is updated")
		}
	}
	s.conditions()
}

var constraint = regexp.MustCompile(`^\s*([\w./-]+)\s*(==|!=)\s*(.*?)\s*$`)

func (s *service) placement() {
	if parts := strings.Split(s.Platform, "/"); len(parts) > 1 && parts[0] == "linux" {
		s.set(s.at("platform"), cluster, "MachineMetadata", words("arch="+architecture(parts[1])))
	} else if s.Platform != "" && s.Platform != "linux" {
		s.p.fail(s.at("platform"), "machines run Linux containers", "write for example linux/amd64")
	}
	placement := s.Deploy.Placement
	for _, text := range placement.Constraints {
		at, found := s.item("deploy.placement.constraints", text), constraint.FindStringSubmatch(text)
		if found == nil {
			s.p.fail(at, text+" is not a constraint", "write for example node.labels.disk == ssd")
			continue
		}
		switch key, value := metadataKey(found[1]), found[3]; {
		case found[1] == "node.role":
			s.p.warn(at, text+" has no effect", "all machines run units; to choose some, set metadata with clusterctl machine set, and write node.labels.KEY == VALUE")
		case value == "":
			s.p.warn(at, text+" has no value, so it has no effect", "set the variable that it uses")
		case found[1] == "node.platform.os" && (found[2] == "==") == (value == "linux"):
		case key == "":
			s.p.fail(at, text+" can't be met", "use node.hostname, node.platform.arch or node.labels.KEY, which is the machine's metadata")
		case key == "arch":
			value = architecture(value)
			fallthrough
		default:
			s.set(at, cluster, "MachineMetadata", words(key+strings.TrimPrefix(found[2], "=")+value))
		}
	}
	for _, preference := range placement.Preferences {
		if at, key := s.at("deploy.placement.preferences"), metadataKey(preference.Spread); key == "" || s.replicas < 2 || s.numbered {
			s.p.noEffect(at, "it spreads replicas without a volume over node.labels.KEY")
		} else {
			s.set(at, cluster, "Spread", words(key))
		}
	}
	switch at, most := s.at("deploy.placement.max_replicas_per_node"), placement.MaxReplicas; {
	case most == 0 || most >= uint64(s.replicas):
	case most == 1 && !s.numbered:
		s.set(at, cluster, "Conflicts", s.stem+"@*.service")
	default:
		s.p.noEffect(at, "only 1 is supported, for replicas that share no volume")
	}
}

// metadataKey is the key of a machine's metadata that Swarm's name stands for; empty if none.
func metadataKey(name string) string {
	for _, prefix := range []string{"node.labels.", "engine.labels."} {
		if key, ok := strings.CutPrefix(name, prefix); ok {
			return key
		}
	}
	return map[string]string{"node.hostname": "hostname", "node.platform.arch": "arch"}[name]
}

func architecture(name string) string {
	return cmp.Or(map[string]string{"x86_64": "amd64", "aarch64": "arm64"}[name], name)
}

func (s *service) updates() {
	c, known := cmp.Or(s.Deploy.UpdateConfig, &types.UpdateConfig{}), "order monitor"
	if c.FailureAction == "rollback" {
		known += " failure_action"
	}
	if c.Parallelism != nil && (*c.Parallelism == 1 || !s.numbered) {
		known += " parallelism"
		if n := int(min(*c.Parallelism, uint64(s.replicas))); s.replicas > 1 && n != 1 {
			s.set(s.at("deploy.update_config.parallelism"), cluster, "MinAvailable", strconv.Itoa(s.replicas-cmp.Or(n, s.replicas)))
		}
	}
	s.unused("deploy.update_config", otherKeys(c, known))
	if c.Monitor > 0 {
		s.set(s.at("deploy.update_config.monitor"), cluster, "UpdateSettle", seconds(time.Duration(c.Monitor))+"s")
	}
	fixedPort := slices.ContainsFunc(s.Ports, func(p types.ServicePortConfig) bool { return p.Published != "" })
	if at := s.at("deploy.update_config.order"); c.Order == "start-first" && (fixedPort || s.global || s.job || s.NetworkMode == "host") {
		s.p.noEffect(at, "a job, a global service and one with a port of the machine can't run twice there")
	} else if c.Order != "" {
		s.set(at, cluster, "UpdateOrder", words(c.Order))
	}
}
