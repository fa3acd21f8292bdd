package network

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// SearchLabel, before the cluster's domain, is the search domain of containers on named
// networks. By it the cluster's name server tells a short name, which may be an alias on the
// network, from the same name written in full.
const SearchLabel = "via-search"

// AttachedFile is where the cluster's name server, which can't read the records, finds the
// networks of the containers in this network namespace. Each line has an address of a
// container, and then all names of all its networks. That of a container of a renamed set has
// the set, too, after SetPrefix. Before that come UnitPrefix and Enclosed, where they apply.
func (d *Dir) AttachedFile() string {
	return filepath.Join(d.names, "networks."+filepath.Base(d.own))
}

// Enclosed is the word in [Dir.AttachedFile] for a member of an overlay network whose networks
// are all internal.
const Enclosed = "internal=yes"

// UnitPrefix, in [Dir.AttachedFile], comes before the unit of a member of an overlay network.
const UnitPrefix = "unit="

// attached is the text of AttachedFile.
func attached(s State, live []Record) string {
	var text strings.Builder
	for _, r := range live {
		var names []string
		member, internal := false, true
		for _, e := range r.Endpoints {
			n, ok := s.Net(e.Network)
			if ok && e.Network != "" {
				names = slices.Concat(names, []string{n.Name}, n.Aliases)
			}
			member, internal = member || e.Overlay, internal && n.Internal
		}
		if member && r.Unit != "" {
			names = append(names, UnitPrefix+r.Unit)
		}
		if member && internal {
			names = append(names, Enclosed)
		}
		ends := r.Endpoints
		if r.Set != "" {
			ends, names = r.All(), append(names, SetPrefix+r.Set)
		}
		for _, e := range ends {
			text.WriteString(e.Address.String() + " " + strings.Join(names, " ") + "\n")
		}
	}
	return text.String()
}

// PutAttached brings AttachedFile up to date, on a machine of a cluster. The lock is held.
func (d *Dir) PutAttached(s State, live []Record) error {
	file, text := d.AttachedFile(), attached(s, live)
	if old, _ := os.ReadFile(file); string(old) == text { // no file is no container
		return nil
	}
	if err := atomicfile.WritePublic(file, []byte(text)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
