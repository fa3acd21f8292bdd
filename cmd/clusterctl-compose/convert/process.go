package convert

import (
	"bytes"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/ingress/routes"
	"github.com/clusterd/clusterd/unit/container"
)

// process converts what the container runs, and as whom.
func (s *service) process() {
	switch {
	case s.Entrypoint == nil:
	case len(s.Entrypoint) == 0 || s.Entrypoint[0] == "" && len(s.Entrypoint) == 1:
		s.set(s.at("entrypoint"), container.Section, "Entrypoint", "")
	default:
		s.flags(s.at("entrypoint"), "entrypoint="+jsonList(s.arguments.hideWords(s.Entrypoint, "entrypoint")))
	}
	if len(s.Command) > 0 {
		s.set(s.at("command"), container.Section, "Exec", words(s.arguments.hideWords(s.Command, "command")...))
	}
	s.each("working_dir", "workdir", s.WorkingDir)
	s.each("user", "user", s.User)
	s.each("group_add", "group-add", s.GroupAdd...)
	if s.Init != nil && *s.Init {
		s.flags(s.at("init"), "init")
	}
	s.each("stop_signal", "stop-signal", s.StopSignal)
	if s.StopGracePeriod != nil {
		s.each("stop_grace_period", "stop-timeout", seconds(time.Duration(*s.StopGracePeriod)))
	}
	s.hooks("post_start", "ExecStartPost", s.PostStart)
	s.hooks("pre_stop", "ExecStop", s.PreStop)
	s.terminal()
	s.labels()
	s.logging()
}

// words writes a command line that systemd passes on as it is.
func words(argv ...string) string {
	literal := make([]string, len(argv))
	for i, word := range argv {
		literal[i] = container.Literal(word)
	}
	return container.Quote(literal...)
}

func jsonList(list []string) string {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(list) // strings can't fail
	return strings.TrimSpace(b.String())
}

func seconds(d time.Duration) string { return strconv.Itoa(int(math.Ceil(d.Seconds()))) }

func (s *service) hooks(key, setting string, hooks []types.ServiceHook) {
	for i, hook := range hooks {
		at := s.at(key, strconv.Itoa(i))
		if s.job {
			s.p.fail(at, "a job has ended when its hooks would run", "put the command into the job's own")
		} else if hook.Privileged {
			s.p.fail(at, "there are no privileged hooks", "give it user: root, and the service what it needs in cap_add")
		}
		flags := []string{"exec"}
		for _, flag := range []string{"--user=" + hook.User, "--workdir=" + hook.WorkingDir} {
			if !strings.HasSuffix(flag, "=") {
				flags = append(flags, flag)
			}
		}
		for _, name := range slices.Sorted(maps.Keys(hook.Environment)) {
			keys := []string{key, strconv.Itoa(i), "environment", name}
			flags = append(flags, "--env="+s.arguments.hideWord(name+"="+*hook.Environment[name], keys))
		}
		command := s.arguments.hideWords(hook.Command, key, strconv.Itoa(i), "command")
		name := "systemd-%N"
		if s.isTemplate() {
			name = "systemd-%p_%i"
		}
		prefix := map[string]string{"ExecStop": "-"}[setting] // the container may have exited
		s.set(at, "Service", setting, prefix+container.Program+" "+words(flags...)+" "+name+" "+words(command...))
	}
}

func (s *service) labels() {
	labels := maps.Clone(s.Labels)
	maps.DeleteFunc(labels, func(key, _ string) bool { return routes.HasPasswords(key) })
	if labels["com.centurylinklabs.watchtower.enable"] == "true" && labels["io.containers.autoupdate"] == "" {
		labels["io.containers.autoupdate"] = "registry"
	}
	if policy := labels["io.containers.autoupdate"]; policy != "" {
		s.set(s.at("labels"), container.Section, "AutoUpdate", words(policy))
		delete(labels, "io.containers.autoupdate")
	}
	s.arguments.addMetadata("labels", "label", labels)
	s.arguments.addMetadata("annotations", "annotation", s.Annotations)
}

func (s *service) logging() {
	switch {
	case s.Logging == nil:
	case s.Logging.Driver == "none":
		s.flags(s.at("logging"), "log-driver=none")
	case s.Logging.Driver != "journald" || len(s.Logging.Options) > 0:
		s.p.noEffect(s.at("logging"), "output goes to the journal")
	}
}

func (s *service) health() {
	h := s.HealthCheck
	if h == nil {
		return
	}
	if isCheckDisabled(&s.ServiceConfig) {
		s.flags(s.at("healthcheck"), "no-healthcheck")
		return
	}
	if len(h.Test) > 0 {
		s.flags(s.at("healthcheck.test"), "health-cmd="+jsonList(s.arguments.hideWords(h.Test, "healthcheck.test")))
	}
	for _, d := range []struct {
		key   string
		value *types.Duration
	}{{"interval", h.Interval}, {"timeout", h.Timeout}, {"start_period", h.StartPeriod}, {"start_interval", h.StartInterval}} {
		if d.value != nil && *d.value != 0 {
			s.each("healthcheck."+d.key, "health-"+strings.ReplaceAll(d.key, "_", "-"), d.value.String())
		}
	}
	if h.Retries != nil {
		s.each("healthcheck.retries", "health-retries", number(int64(*h.Retries)))
	}
}
