package contexts

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// Default is the name of what clusterctl uses without a context: its configuration files, or the local socket.
const Default = "default"

// Context is how the user reaches one cluster.
type Context struct {
	Name          string
	Cluster       string // the cluster's ID; empty: that of the first answer
	Endpoints     []string
	Cert, Key, CA string                                    // files, for https endpoints and ?tls
	Logins        map[registry.MachineID]machinecalls.Login // of the machines that were added from this computer
}

var (
	nameForm = lazy.Regexp(`^\w[\w.:+-]{0,199}$`)
	idForm   = lazy.Regexp(`^[\w-]+$`)
)

// CheckName refuses a name that a new context can't have.
func CheckName(name string) error {
	if name == Default || !nameForm().MatchString(name) {
		return fmt.Errorf("%q can't be the name of a context; use up to 200 letters, digits, dots and hyphens, and not %q", name, Default)
	}
	return nil
}

// SplitEndpoints returns the items of a list with commas.
func SplitEndpoints(list string) (all []string) {
	for e := range strings.SplitSeq(list, ",") {
		if e = strings.TrimSpace(e); e != "" {
			all = append(all, e)
		}
	}
	return all
}

// Configured returns the endpoints that the user has given.
func (c Context) Configured() []string {
	all := slices.Clone(c.Endpoints)
	for _, id := range slices.Sorted(maps.Keys(c.Logins)) {
		all = append(all, c.Logins[id].Endpoint())
	}
	return distinct(all)
}

func parse(file string, text []byte) (Context, error) {
	c := Context{Logins: map[registry.MachineID]machinecalls.Login{}}
	f, err := unit.ParseConfig(file, "Cluster", text)
	if err != nil {
		return c, err
	}
	f.Each(func(section, key string, v unit.Value) {
		if wrong := c.set(section, key, v.Text); wrong != nil {
			err = cmp.Or(err, fmt.Errorf("%s:%d: %w", file, v.Line, wrong))
		}
	})
	if err == nil && len(c.Configured()) == 0 {
		err = fmt.Errorf("%s: it has neither Endpoint= nor Machine=", file)
	}
	return c, err
}

func (c *Context) set(section, key, value string) (err error) {
	switch section + "." + key {
	case "Cluster.ID":
		if c.Cluster = value; value != "" && !idForm().MatchString(value) {
			return fmt.Errorf("ID=%s is not the ID of a cluster", value)
		}
	case "Cluster.Endpoint":
		c.Endpoints = SplitEndpoints(value)
	case "Cluster.Cert":
		c.Cert = value
	case "Cluster.Key":
		c.Key = value
	case "Cluster.CA":
		c.CA = value
	case "Cluster.Name": // of a configuration file that was copied here; the file's name counts
	case "Cluster.Machine":
		words := strings.Fields(value)
		if len(words) != 2 || !idForm().MatchString(words[0]) {
			return fmt.Errorf("the value of Machine= is %q; write the machine's ID, and then ssh://user@host", value)
		}
		c.Logins[registry.MachineID(words[0])], err = machinecalls.ParseLogin(words[1])
	default:
		return fmt.Errorf("[%s] %s= is unknown; [Cluster] takes CA=, Cert=, Endpoint=, ID=, Key=, Machine=", section, key)
	}
	return err
}

// appendChanges returns the text of was, with lines that turn it into c. A later line overrides an
// earlier one, so all that a person has written stays.
func (c Context) appendChanges(text []byte, was Context) []byte {
	if !strings.Contains(string(text), "[Cluster]") {
		text = append(text, "[Cluster]\n"...)
	} else if text[len(text)-1] != '\n' {
		text = append(text, '\n')
	}
	add := func(key, old, value string) {
		if value != "" && value != old {
			text = fmt.Appendf(text, "%s=%s\n", key, value)
		}
	}
	add("ID", was.Cluster, c.Cluster)
	add("Endpoint", strings.Join(was.Endpoints, ","), strings.Join(c.Endpoints, ","))
	add("Cert", was.Cert, c.Cert)
	add("Key", was.Key, c.Key)
	add("CA", was.CA, c.CA)
	for _, id := range slices.Sorted(maps.Keys(c.Logins)) {
		if l := c.Logins[id]; l != was.Logins[id] {
			add("Machine", "", string(id)+" "+l.Endpoint())
		}
	}
	return text
}
