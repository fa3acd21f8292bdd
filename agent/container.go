package agent

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// Puller makes sure that an image is on this machine: with refresh, as its registry
// has it now; otherwise any copy will do. env is what the unit sets, NAME=VALUE each:
// a proxy or a file of logins may be among it. It calls progress with what it is
// doing. The digest is what the image's registry calls it; it is empty for one that
// came another way. See [Config].
type Puller func(ctx context.Context, image string, refresh bool, env []string, progress func(line string)) (digest string, err error)

// loadable is the form that a unit file of the cluster has in the unit directory.
type loadable struct {
	text     []byte // the file's own bytes, unless it has a [Container] section
	file     *unit.File
	images   []string // to be there before it starts
	refresh  bool     // as the registry has them now
	bound    []string // paths that must be there likewise
	env      []string // of its service, for the pull
	envFiles []string // patterns of files with more
}

// load reads a file of the cluster and renders it if need be, with the digests of a
// Desired's Images.
func load(u unit.Name, src []byte, images string) (loadable, error) {
	l, err := container.LoadPinned(u, src, digests(images))
	if err != nil {
		return loadable{}, err
	}
	return loadable{text: l.Text, file: l.File, images: l.Images, refresh: l.Refresh, bound: l.Bound, env: environment(u, l.File), envFiles: environmentFiles(u, l.File)}, nil
}

// ServiceEnvironment is what a file of the cluster sets for its service, NAME=VALUE each,
// as a [Puller] gets it.
func ServiceEnvironment(u unit.Name, src []byte) ([]string, error) {
	l, err := load(u, src, "")
	return append(l.env, readEnvironment(l.envFiles)...), err
}

// environment is what Environment= of [Service] sets, in order. What only systemd can
// expand, such as %h, is left out.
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
	return env
}

// SourceOf returns the cluster's file from which text, a file in the
// unit directory, was made.
func SourceOf(text []byte) []byte {
	if src, ok := container.Source(text); ok {
		return src
	}
	return text
}

// withPull adds a pull to the steps of a unit that starts, so that the pull's time is not
// the start's. For a running unit it comes first of all: an image that can't be fetched
// stops nothing. The file of a new one is written earlier, because other units may need it:
// a timer finds the service it is to start.
func (a *Agent) withPull(steps []Action, l loadable) []Action {
	starts := slices.ContainsFunc(steps, func(s Action) bool { return s.Verb == Start || s.Verb == Restart })
	if !starts || a.Pull == nil || len(l.images) == 0 {
		return steps
	}
	pull := Action{Verb: Pull, Unit: steps[0].Unit, Desired: steps[0].Desired, Reason: "its container needs it", Images: l.images, Refresh: l.refresh, Env: l.env, EnvFiles: l.envFiles}
	if slices.ContainsFunc(steps, func(s Action) bool { return s.Verb == Stop || s.Verb == Restart }) {
		return append([]Action{pull}, steps...)
	}
	first := slices.IndexFunc(steps, func(s Action) bool { return s.Verb == Start })
	return slices.Insert(slices.Clone(steps), first, pull)
}

// digestList writes digests by the names of their images in one text, which can be
// compared; digests reads it.
func digestList(images map[string]string) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(images)) {
		b.WriteString(name + " " + images[name] + "\n")
	}
	return b.String()
}

func digests(list string) map[string]string {
	if list == "" {
		return nil
	}
	images := map[string]string{}
	for line := range strings.Lines(list) {
		name, digest, _ := strings.Cut(strings.TrimSpace(line), " ")
		images[name] = digest
	}
	return images
}

// pull carries out a Pull and reports its progress. One that fails is tried
// again later: registries come back. What was found is kept in e, the unit's entry.
func (a *Agent) pull(ctx context.Context, s Action, e entry) error {
	tell := func(reason string) {
		a.post(ctx, func() {
			if m := a.units[s.Unit]; m != nil && m.want != nil && m.working && m.want.same(m.planned) {
				m.reason, m.tried = reason, 0
				a.publish(s.Unit, m)
			}
		})
	}
	env := append(slices.Clone(s.Env), readEnvironment(s.EnvFiles)...)
	var found map[string]string
	pinned := digests(s.Desired.Images)
	for _, image := range s.Images {
		progress := func(line string) { tell("pulling " + image + ": " + line) }
		digest, err := a.Pull(ctx, image, s.Refresh, env, progress)
		if err != nil {
			return err
		}
		name, _, exact := strings.Cut(image, "@")
		if digest != "" && (!exact || pinned[name] != "") { // otherwise the file says it itself
			if found == nil {
				found = map[string]string{}
			}
			found[name] = digest
		}
	}
	tell("")
	if of := s.Desired.File; e.ImagesOf != of || !maps.Equal(e.Images, found) {
		e.Images, e.ImagesOf = found, of
		return a.ledger.put(e)
	}
	return nil
}
