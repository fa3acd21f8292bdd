package convert

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/model"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit/container"
)

func (s *service) image() {
	at, image := s.at("image"), s.Image
	if image == "" {
		at, image = s.at("build"), strings.ToLower(s.stem)
	}
	// It comes first for people who read the unit.
	s.lines = slices.Insert(s.lines, 0, line{container.Assignment{Section: container.Section, Key: "Image", Value: words(image)}, at})
	built := s.Build != nil && s.builds(image)
	switch policy := s.PullPolicy; {
	case policy == types.PullPolicyAlways && !built:
		s.flags(s.at("pull_policy"), "pull=always")
	case policy == types.PullPolicyNever && !built:
		s.p.warn(s.at("pull_policy"), "the image must be on the machine", "or remove the key, and send the image with clusterctl image push")
		s.flags(s.at("pull_policy"), "pull=never")
	case !slices.Contains([]string{"", types.PullPolicyMissing, types.PullPolicyIfNotPresent, types.PullPolicyBuild, types.PullPolicyNever}, policy):
		s.p.noEffect(s.at("pull_policy"), "write always, or run clusterctl compose pull before up")
	}
}

// builds adds the .build file of the service's image, unless that is pulled.
func (s *service) builds(image string) bool {
	b, at := s.Build, s.at("build")
	context := s.p.Abs(b.Context)
	file := cmp.Or(b.Dockerfile, "Dockerfile")
	if !filepath.IsAbs(file) {
		file = filepath.Join(context, file)
	}
	// compose pulls such an image if it can. Only an image registry knows that, but a name without
	// a slash would be one of Docker's official images.
	info, err := os.Stat(file)
	byPolicy := s.PullPolicy == types.PullPolicyBuild || s.PullPolicy == types.PullPolicyNever
	if asked := byPolicy || s.p.request.Build && err == nil; s.Image != "" && !asked &&
		(strings.Contains(s.Image, "/") || s.PullPolicy == types.PullPolicyAlways || err != nil && b.DockerfileInline == "") {
		s.p.decide("image", "%s of %s is pulled, unless it was built or pushed before; to build it, write pull_policy: build", s.Image, s.Name)
		return false
	}
	switch {
	case model.IsRemote(b.Context):
		s.p.fail(at, "a remote context is not fetched", "clone it, and write its path")
	case b.DockerfileInline != "":
		s.p.fail(s.at("build.dockerfile_inline"), "it is not supported", "put it into a file, and name that in dockerfile")
	case err != nil || info.IsDir():
		s.p.fail(at, "there is no file "+filepath.Join(b.Context, cmp.Or(b.Dockerfile, "Dockerfile")), "correct context or dockerfile")
	default:
		s.buildFile(image, context, file)
	}
	return true
}

func (s *service) buildFile(image, context, file string) {
	b, t := s.Build, &text{place: s.at("build")}
	set := func(at compose.Place, key, value string) {
		if value != "" {
			t.set(at, "Build", key, container.Quote(strings.ReplaceAll(value, "%", "%%")))
		}
	}
	local := func(path string) string {
		if relative, err := filepath.Rel(s.p.request.Home, path); err == nil {
			return "./" + relative
		}
		return path
	}
	set(t.place, "ImageTag", image)
	set(t.place, "SetWorkingDirectory", local(context))
	set(t.place, "File", local(file))
	set(s.at("build.target"), "Target", b.Target)
	set(s.at("build.network"), "Network", b.Network)
	if b.Pull {
		set(s.at("build.pull"), "Pull", "always")
	}
	for _, pair := range slices.Sorted(slices.Values(b.Args.ToMapping().Values())) {
		set(s.at("build.args"), "BuildArg", pair)
	}
	for _, pair := range slices.Sorted(slices.Values(types.Mapping(b.Labels).Values())) {
		set(s.at("build.labels"), "Label", pair)
	}
	variables := map[string]string{}
	for _, use := range b.Secrets {
		at, id := s.at("build.secrets"), "id="+cmp.Or(use.Target, use.Source)
		switch secret := s.p.Secrets[use.Source]; {
		case secret.File != "":
			set(at, "Secret", id+",src="+local(s.p.Abs(secret.File)))
		case secret.Environment != "":
			set(at, "Secret", id+",env="+secret.Environment)
			if value, isSet := s.p.Environment[secret.Environment]; isSet {
				variables[secret.Environment] = value
			}
		default:
			s.p.fail(at, "a build runs on this computer, and can't read the cluster's secret "+use.Source, "give it file or environment")
		}
		for _, key := range otherKeys(use, "source target") {
			s.p.warn(at, key+" has no effect, as in docker", "set it in RUN --mount=type=secret")
		}
	}
	for _, key := range slices.SortedFunc(slices.Values(b.SSH), func(a, b types.SSHKey) int { return cmp.Compare(a.ID, b.ID) }) {
		if key.Path != "" {
			key.ID += "=" + local(s.p.Abs(key.Path))
		}
		set(s.at("build.ssh"), "SSH", key.ID)
	}
	for _, key := range otherKeys(b, "context dockerfile target network pull args labels secrets ssh") {
		if slices.Contains([]string{"additional_contexts", "privileged", "entitlements"}, key) {
			s.p.fail(s.at("build", key), "it is not supported", "build the image yourself, send it with clusterctl image push, and write image instead of build")
		} else {
			s.p.noEffect(s.at("build", key), "")
		}
	}
	// Services that share an anchor build one image.
	made := t.unit("", "").Text
	if !slices.ContainsFunc(s.p.out.Units, func(u compose.Unit) bool { return string(u.Text) == string(made) }) {
		s.p.add(s.stem+".build", s.Name, t)
		s.p.out.Units[len(s.p.out.Units)-1].Variables = variables
	}
}
