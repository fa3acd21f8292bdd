package precheck

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// storeMin is the smallest store that keeps a majority without one member.
const storeMin = 3

func isMember(s deploy.Step) bool {
	value, _ := s.Runs().Last("X-Cluster", "Quorum")
	return value.Text != ""
}

func getsText(s deploy.Step) bool { return s.Action == deploy.Create || s.Action == deploy.Replace }

// ChangesMembers says that a plan creates or changes a unit with Quorum=.
func ChangesMembers(plan deploy.Plan) bool {
	return slices.ContainsFunc(plan, func(s deploy.Step) bool { return getsText(s) && isMember(s) })
}

// SuggestQuorums has a line for each image that several services without Quorum= run, each with a
// volume of its own. It is silent unless the plan creates or changes one of these services.
func SuggestQuorums(plan deploy.Plan) (lines []string) {
	byImage := candidates(plan)
	for _, image := range slices.Sorted(maps.Keys(byImage)) {
		steps := withOwnVolume(byImage[image])
		if len(steps) < storeMin || !slices.ContainsFunc(steps, getsText) {
			continue
		}
		var names []string
		for _, s := range steps {
			names = append(names, strings.TrimSuffix(string(s.Name), ".service"))
		}
		key := "Quorum=NAME in [X-Cluster]"
		if slices.Contains(steps[0].Runs().Sections(), unit.ComposeSection) {
			key = "x-cluster: {Quorum: NAME}"
		}
		lines = append(lines, fmt.Sprintf("%s run %s with a volume each; if they are members of one store, give each %s, so that they run apart and restart one at a time",
			phrase.SomeOf(names), image, key))
	}
	return lines
}

// candidates returns the services with a volume and without Quorum=, by their image.
func candidates(plan deploy.Plan) map[string][]deploy.Step {
	byImage := map[string][]deploy.Step{}
	images := map[*deploy.Text]string{}
	for _, s := range plan {
		if s.Action == deploy.Remove || s.Name.IsTemplate() {
			continue
		}
		image, isRead := images[s.Text]
		if !isRead {
			image = candidateImage(s)
			images[s.Text] = image
		}
		if image != "" {
			byImage[image] = append(byImage[image], s)
		}
	}
	return byImage
}

// candidateImage returns the image of a service that could be a member of a store; otherwise it is empty.
func candidateImage(s deploy.Step) string {
	if isMember(s) || s.Runs().IsJob() || len(s.Runs().Volumes(s.Name)) == 0 {
		return ""
	}
	options, _ := s.Runs().Options(s.Name) // an error is reported when the text is checked
	if options.Global {
		return ""
	}
	return s.Runs().MainImage(s.Name)
}

// withOwnVolume returns the services that have a volume which none of the others mounts.
func withOwnVolume(steps []deploy.Step) []deploy.Step {
	users := map[string]int{}
	volumes := map[unit.Name][]string{}
	for _, s := range steps {
		for _, written := range s.Runs().Volumes(s.Name) {
			volume, _ := s.Name.Expand(written) // a wrong specifier is reported when the text is checked
			volumes[s.Name] = append(volumes[s.Name], volume)
			users[volume]++
		}
	}
	return slices.DeleteFunc(steps, func(s deploy.Step) bool {
		return !slices.ContainsFunc(volumes[s.Name], func(volume string) bool { return users[volume] == 1 })
	})
}
