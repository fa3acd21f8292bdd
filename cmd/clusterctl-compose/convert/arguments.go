package convert

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/model"
	"github.com/clusterd/clusterd/cmd/clusterctl-compose/paths"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit/run"
)

// Viewers read units, so the values of variables stay out of them. A value that a process or a mount
// needs becomes a secret of type=argument, and the unit has its placeholder. A label has ${NAME}.

// hideWords returns the words of a service's key, with placeholders for the values of variables.
func (s *service) hideWords(words []string, keys ...string) []string {
	hidden := make([]string, len(words))
	for i, word := range words {
		hidden[i] = s.hideWord(word, slices.Concat(keys, []string{strconv.Itoa(i)}))
	}
	return hidden
}

func (s *service) hideWord(word string, keys []string) string {
	trace := s.p.Trace(word, slices.Concat([]string{"services", s.Name}, keys)...)
	return trace.Replace(func(p model.Part) string { return s.argument(s.at(keys[0]), p.Variable, p.Text) })
}

// argument gives the container a secret, and returns its placeholder. A value that was split into
// words has several: NAME, NAME.2 and so on.
func (s *service) argument(at compose.Place, name, value string) string {
	target := name
	for n := 2; s.arguments[target] != "" && s.arguments[target] != value; n++ {
		target = fmt.Sprintf("%s.%d", name, n)
	}
	if s.arguments == nil {
		s.arguments = map[string]string{}
	}
	if s.arguments[target] == "" {
		s.arguments[target] = value
		slug := paths.Slug(strings.ReplaceAll(target, ".", "/")) // it has the dots again
		secret := s.p.secret(at, s.Name+"-arg."+slug, []byte(value))
		s.flags(at, "secret="+secret+",type=argument,target="+target)
	}
	return run.Placeholder(target)
}

// credentials matches mount options that have a password or a key, as those of cifs and ceph.
var credentials = regexp.MustCompile(`(?i)(pass|secret|key)[a-z0-9_]*=`)

// driverOption returns a volume's option, with placeholders if it has credentials. Other values stay,
// since the cluster reads from them whether the volume is a bind mount.
func (s *service) driverOption(volume, option, value string) string {
	if !credentials.MatchString(value) {
		return value
	}
	keys := []string{"volumes", volume, "driver_opts", option}
	hidden := s.p.Trace(option+"="+value, keys...).Replace(func(p model.Part) string {
		return s.argument(s.p.At(keys...), paths.Slug(volume)+"."+p.Variable, p.Text)
	})
	return strings.TrimPrefix(hidden, option+"=")
}

// metadata adds a flag for each label or annotation. No program of the container can read those.
func (s *service) metadata(key, flag string, values map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		trace := s.p.Trace(name+"="+values[name], "services", s.Name, key, name)
		s.flags(s.at(key, name), flag+"="+trace.Replace(func(p model.Part) string { return "${" + p.Variable + "}" }))
	}
}
