package containers

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/runtime/continuity"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/composed"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container/hostname"
	"github.com/clusterd/clusterd/unit/container/oneoff"
)

// settingsOf returns a service's settings, with its derived host name. A stand-in and the copy of
// compose run have names of their own, since they run beside the service.
func settingsOf(u hook.Unit, machine registry.MachineID) continuity.Settings {
	service := composed.Read(u.Name, u.File)
	if o, _ := u.File.Options(u.Name); !o.Global { // the engine has read them
		machine = ""
	}
	s := continuity.Settings{
		HostName:       hostname.Derive(u.Name, service.Name, string(machine)),
		VolumeSeries:   int(u.VolumeSeries),
		PromptRestarts: promptRestarts(u.File, service),
		CountsSuccess:  service.Exists(), // other units may use Restart=always to repeat a task
	}
	_, standsIn := u.Name.StandsInFor()
	if service.Exists() && !standsIn && !slices.Contains(u.File.RunFlags("annotation"), oneoff.Annotation) {
		s.Version = versionOf(u)
		s.Container = mainContainer(u)
	}
	return s
}

// versionOf changes when docker compose would replace the container; nsrun adds the image. The
// file's hash would not do: a restart also brings the changes that were not worth one.
func versionOf(u hook.Unit) string {
	text, bundled := bundle.Cut(u.Source)
	settings := unit.HashOf(text)
	if f, err := unit.Parse("", text); err == nil {
		settings = f.HashOnMachine()
	}
	version := fmt.Appendln(nil, settings, u.Recreate)
	version = bundle.Append(version, bundled)
	revisions := u.Secrets.ByName()
	for _, secret := range u.File.Secrets(u.Name) {
		if secret.Variable != "" {
			version = fmt.Appendln(version, secret.Name, revisions[secret.Name])
		}
	}
	return string(unit.HashOf(version))
}

// mainContainer is the name of the container of a rendered ExecStart=; empty if only systemd knows it.
func mainContainer(u hook.Unit) string {
	_, words, _ := unit.SplitCommand(last(u.File, "Service", "ExecStart"))
	for _, word := range words {
		if text, ok := strings.CutPrefix(word, "--name="); ok {
			if name, err := u.Name.Expand(text); err == nil && !strings.Contains(name, "$") {
				return name
			}
			break
		}
	}
	return ""
}

// promptRestarts leaves alone the restarts that others count: a release must fail as soon as
// without pauses, and a start limit must still be reached within its interval.
func promptRestarts(f *unit.File, service composed.Service) int {
	const systemdBurst = 5
	if last(f, "Service", "RestartSteps") != "" {
		return 0
	}
	burst, _ := strconv.Atoi(cmp.Or(last(f, "Unit", "StartLimitBurst"), last(f, "Service", "StartLimitBurst")))
	if last(f, "Unit", "StartLimitIntervalSec") == "infinity" {
		burst = 0
	}
	return max(systemdBurst, burst, int(service.Retries))
}

func last(f *unit.File, section, key string) string {
	v, _ := f.Last(section, key)
	return v.Text
}
