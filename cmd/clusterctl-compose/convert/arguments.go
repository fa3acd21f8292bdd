package convert

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/model"
	"github.com/clusterd/clusterd/cmd/clusterctl-compose/paths"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit/run"
)

// secretArguments keeps the values of variables out of a service's unit, since viewers read units.
// A value that a process or a mount needs becomes a secret of type=argument, and the unit has its
// placeholder. A label has ${NAME}.
type secretArguments struct {
	*service
	values map[string]string // of those secrets, by target
}

// hideWords returns the words of a service's key, with placeholders for the values of variables.
func (a *secretArguments) hideWords(words []string, keys ...string) []string {
	hidden := make([]string, len(words))
	for i, word := range words {
		hidden[i] = a.hideWord(word, slices.Concat(keys, []string{strconv.Itoa(i)}))
	}
	return hidden
}

func (a *secretArguments) hideWord(word string, keys []string) string {
	trace := a.p.Trace(word, slices.Concat([]string{"services", a.Name}, keys)...)
	return trace.Replace(func(p model.Part) string { return a.placeholder(a.at(keys[0]), p.Variable, p.Text) })
}

// placeholder gives the container a secret, and returns its placeholder. A value that was split into
// words has several: NAME, NAME.2 and so on.
func (a *secretArguments) placeholder(at compose.Place, name, value string) string {
	target := name
	for n := 2; a.values[target] != "" && a.values[target] != value; n++ {
		target = fmt.Sprintf("%s.%d", name, n)
	}
	if a.values == nil {
		a.values = map[string]string{}
	}
	if a.values[target] == "" {
		a.values[target] = value
		slug := paths.Slug(strings.ReplaceAll(target, ".", "/")) // it has the dots again
		secret := a.p.secret(at, a.Name+"-arg."+slug, []byte(value))
		a.flags(at, "secret="+secret+",type=argument,target="+target)
	}
	return run.Placeholder(target)
}

// addMetadata adds a flag for each label or annotation. No program of the container can read those.
func (a *secretArguments) addMetadata(key, flag string, values map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		trace := a.p.Trace(name+"="+values[name], "services", a.Name, key, name)
		a.flags(a.at(key, name), flag+"="+trace.Replace(func(p model.Part) string { return "${" + p.Variable + "}" }))
	}
}
