package convert

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// service is one service on its way to a unit. It has the state that all steps of the conversion share,
// and converts the simple keys itself. Each larger subject has a part with its own type.
type service struct {
	types.ServiceConfig
	text
	p *project

	stem     string   // of its units' names
	volumes  []string // named ones that it mounts
	replicas int
	global   bool
	job      bool
	schedule []line // of a job that a timer starts
	// numbered says that its replicas are separate units, because they share a volume. The instances
	// of a template would have one on each machine.
	numbered bool
	// bare says that the first replica has no number. Further ones are then separate units too.
	bare bool

	xCluster     clusterSettings
	arguments    secretArguments
	colocation   colocation
	imageVolumes imageVolumes
	mounts       mounter
	naming       unitNaming
	networking   networking
	oneOff       oneOffRun
	publisher    publisher
}

// unreadService returns a service of which no key has been read yet. A service that is left out stays so.
func (p *project) unreadService(c types.ServiceConfig) *service {
	s := &service{ServiceConfig: c, p: p}
	s.Deploy = cmp.Or(s.Deploy, &types.DeployConfig{})
	s.xCluster = clusterSettings{p: p, serviceName: c.Name}
	s.arguments.service = s
	s.colocation.service = s
	s.imageVolumes.service = s
	s.mounts.service = s
	s.naming.service = s
	s.networking.service = s
	s.oneOff.service = s
	s.publisher.service = s
	return s
}

func (p *project) newService(c types.ServiceConfig) *service {
	s := p.unreadService(c)
	s.stem = p.Name + "-" + strings.ReplaceAll(c.Name, ".", "-")
	s.place = s.at()
	s.set(s.place, "Unit", "Description", c.Name+" of "+p.Name)
	s.oneOff.applyFlags()
	s.readExtension()
	s.publisher.readConsent()
	s.count()
	s.readSchedule()
	s.bare = s.naming.isFirstBare()
	return s
}

// at is the place of one of the service's keys, whose parts may be joined by dots.
func (s *service) at(key ...string) compose.Place {
	if len(key) > 0 {
		key = slices.Concat(strings.Split(key[0], "."), key[1:])
	}
	return s.p.At(slices.Concat([]string{"services", s.Name}, key)...)
}

// item is the place of the item of a list that contains a text.
func (s *service) item(key, text string) compose.Place {
	return s.p.Item(text, slices.Concat([]string{"services", s.Name}, strings.Split(key, "."))...)
}

// flags adds the lines for flags of docker run, each written as name=value.
func (s *service) flags(at compose.Place, flags ...string) {
	for i := range flags {
		flags[i] = "--" + flags[i]
	}
	assignments, notes, err := container.Assignments(flags...)
	for _, a := range assignments {
		s.lines = append(s.lines, line{a, at})
	}
	for _, note := range notes {
		s.p.noEffect(at, note)
	}
	if err != nil {
		what, fix := suggest.Split(err)
		_, what, _ = strings.Cut(what, ": ") // the flag's name
		s.p.fail(at, what, cmp.Or(fix, "remove it"))
	}
}

// each adds a flag for each value of a key that is not empty.
func (s *service) each(key, flag string, values ...string) {
	for _, value := range values {
		if value != "" {
			s.flags(s.item(key, value), flag+"="+value)
		}
	}
}

// pairs adds a flag for each entry of a mapping.
func (s *service) pairs(key, flag string, values map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		s.flags(s.at(key, name), flag+"="+name+"="+values[name])
	}
}

// number is empty for 0, which compose-go does not tell from a missing key.
func number[T ~int64 | ~uint16 | ~float32](n T) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprint(n)
}

// convertedKeys are the keys of a service that some part of this package takes care of.
const convertedKeys = `name profiles extends deploy scale restart image build pull_policy platform command entrypoint working_dir user group_add
	environment env_file labels label_file annotations hostname domainname container_name init stop_signal stop_grace_period healthcheck post_start pre_stop
	depends_on links networks network_mode ports expose extra_hosts dns dns_opt dns_search mac_address sysctls volumes volumes_from tmpfs read_only shm_size
	secrets configs devices gpus runtime cap_add cap_drop security_opt userns_mode ipc pid uts cgroup ulimits oom_score_adj logging
	mem_limit mem_reservation memswap_limit cpus cpu_shares cpu_quota cpu_period cpuset pids_limit blkio_config
	privileged use_api_socket provider models pre_start volume_driver tty stdin_open`

// advice is for keys without an effect whose loss may be felt.
var advice = map[string]string{
	"external_links":      "services on a shared network find each other by their names",
	"device_cgroup_rules": "name each device in devices",
}

func (s *service) convert() {
	s.refusals()
	s.image()
	s.process()
	s.environment()
	s.secretsAndConfigs()
	s.networking.addAll()
	s.isolation()
	s.resources()
	s.health()
	s.restart()
	s.dependencies()
	s.placement()
	s.updates()
	for _, key := range otherKeys(s.ServiceConfig, convertedKeys) {
		s.p.noEffect(s.at(key), advice[key])
	}
}

// unused names the keys below a key that have no effect.
func (s *service) unused(key string, others []string) {
	for _, other := range others {
		s.p.noEffect(s.at(key, other), "")
	}
}

func (s *service) isTemplate() bool { return !s.bare && !s.numbered }

// names returns the names of the service's units that run, without their suffix.
func (s *service) names() (names []string) {
	for i := 1; i <= s.replicas; i++ {
		if s.bare && i == 1 {
			names = append(names, s.stem)
		} else if s.numbered {
			names = append(names, fmt.Sprintf("%s-%d", s.stem, i))
		} else {
			names = append(names, fmt.Sprintf("%s@%d", s.stem, i))
		}
	}
	if names == nil {
		return []string{s.stem}
	}
	return names
}

// finish adds the service's units to the project.
func (s *service) finish() {
	s.applyExtension()
	s.confine()
	switch {
	case s.numbered:
		if shared := s.sharedVolumes(); len(shared) > 0 && s.replicas > 1 {
			s.p.decide("replicas", "the %d replicas of %s share the volume %s, so they run on one machine", s.replicas, s.Name, shared[0])
		}
		for i, name := range s.names() {
			t := s.replica(strconv.Itoa(i + 1))
			if i > 0 { // one at a time
				t.set(s.at("deploy.replicas"), "Unit", "After", s.names()[i-1]+".service")
			}
			s.p.add(name+container.Suffix, s.Name, t)
		}
	case s.isTemplate():
		s.set(s.at("deploy.replicas"), cluster, "Instances", strconv.Itoa(s.replicas))
		s.p.add(s.stem+"@"+container.Suffix, s.Name, s.replica("%i"))
	default:
		s.p.add(s.stem+container.Suffix, s.Name, s.replica("1"))
	}
}
