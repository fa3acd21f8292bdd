package convert

import (
	"strings"
)

// withProjectVolumes lets confirm-except= and confirm-with= in a Route of x-cluster name the file's
// volumes by their keys. Any other name is that of a volume of the cluster.
func (p *project) withProjectVolumes(value string) string {
	words := strings.Fields(value)
	for i, word := range words {
		option, list, _ := strings.Cut(word, "=")
		if option != "confirm-except" && option != "confirm-with" {
			continue
		}
		names := strings.Split(strings.Trim(list, `"'`), ",")
		for n, key := range names {
			switch volume, isDefined := p.Volumes[key]; {
			case bool(volume.External):
				names[n] = volume.Name
			case isDefined:
				names[n] = p.own(volume.Name)
			}
		}
		words[i] = option + "=" + strings.Join(names, ",")
	}
	return strings.Join(words, " ")
}
