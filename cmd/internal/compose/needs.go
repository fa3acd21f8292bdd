package compose

import "github.com/clusterd/clusterd/unit"

// Needs is what a project's units need in the cluster besides their files. The converter lists
// them, and clusterctl provides them before the release.
type Needs struct {
	Secrets  []Secret
	Seeds    []Seed
	Networks []Network
	// Sent are only compared with their volumes.
	Sent []Sent `json:",omitempty"`
}

// IsEmpty reports whether nothing is needed.
func (n Needs) IsEmpty() bool { return len(n.Secrets)+len(n.Seeds)+len(n.Networks) == 0 }

// Secret is a secret of the application, with the value that its units are to get.
type Secret struct {
	Name string
	Text []byte // not empty
}

// Seed is the first content of a volume. It is used only if the cluster has no such volume.
type Seed struct {
	Volume string
	Dir    string // an absolute path of a local directory
	Shown  string // Dir as the user wrote it, such as ./data
	// Only is the one file of Dir that the volume gets; empty: it gets all.
	Only string
	// Except are paths below Dir that stay behind, relative to Dir.
	Except []string
}

// Sent is a seed whose volume exists already, so that later edits of its files don't reach the cluster.
type Sent struct {
	Seed
	Fix string // how a change gets there
	// IsGuessed says that no line of the file calls the path data. Its author may expect edits to be deployed.
	IsGuessed bool
}

// Network is an overlay network that applications share. It is created, outside any application,
// if the cluster has no unit of its name.
type Network struct {
	Unit unit.Name
	Text []byte
}
