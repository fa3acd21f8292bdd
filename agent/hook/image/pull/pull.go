package pull

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container/envfile"
)

// Puller makes sure that an image is on this machine: with refresh, as its registry
// has it now; otherwise any copy will do. env is what the unit sets, NAME=VALUE each:
// a proxy or a file of logins may be among it. It calls progress with what it is
// doing. The digest is what the image's registry calls it; it is empty for one that
// came another way.
type Puller func(ctx context.Context, image string, refresh bool, env []string, progress func(line string)) (digest string, err error)

// Hook pulls images before their units start. Make it with New.
type Hook struct {
	hook.Nop
	agent hook.Agent
	pull  Puller
}

// New returns the hook.
func New(env hook.Env, pull Puller) *Hook { return &Hook{agent: env.Agent, pull: pull} }

// Needs asks for a pull before a container starts.
func (h *Hook) Needs(u hook.Unit) (n hook.Needs) {
	if len(u.Images) > 0 {
		name := "pull " + strings.Join(u.Images, " ") + " for " + string(u.Name)
		n.Steps = []hook.Step{{Name: name, When: hook.BeforeStart, Reason: "its container needs it"}}
	}
	return n
}

// Do pulls a unit's images, and records their digests.
func (h *Hook) Do(ctx context.Context, _ hook.Step, u hook.Unit) error {
	env, found := environment(u.Name, u.File), map[string]string{}
	for _, image := range u.Images {
		progress := func(line string) { h.agent.ShowProgress(ctx, u.Name, registry.PullReason(image, line)) }
		digest, err := h.pull(ctx, image, u.Refresh, env, progress)
		if err != nil {
			return err
		}
		name, _, exact := strings.Cut(image, "@")
		if digest != "" && (!exact || u.Digests[name] != "") { // otherwise the file says it itself
			found[name] = digest
		}
	}
	h.agent.ShowProgress(ctx, u.Name, registry.Reason{})
	return h.agent.RecordImages(u, found)
}

// environment is what a unit sets for its service, NAME=VALUE each: by Environment=, then by
// EnvironmentFile=. What only systemd can expand, such as %h, is left out. So is a file that
// can't be read: if the unit needs it, systemd says so at the start.
func environment(u unit.Name, f *unit.File) (env []string) {
	for _, v := range f.Values("Service", "Environment") {
		_, words, err := unit.SplitCommand("env " + v.Text) // it is quoted like the arguments of a command
		if err != nil {
			continue // systemd will say so
		}
		for _, word := range words[1:] {
			if entry, err := u.Expand(word); err == nil {
				env = append(env, entry)
			}
		}
	}
	for _, v := range f.Values("Service", "EnvironmentFile") {
		pattern, err := u.Expand(strings.TrimPrefix(v.Text, "-"))
		if err != nil {
			continue
		}
		files, _ := filepath.Glob(pattern)
		for _, file := range files {
			if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
				continue
			}
			if text, err := os.ReadFile(file); err == nil {
				env = append(env, envfile.Systemd(string(text))...)
			}
		}
	}
	return env
}
