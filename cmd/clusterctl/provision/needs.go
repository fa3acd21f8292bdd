package provision

import "github.com/clusterd/clusterd/unit"

// Needs is what a set's units need in the cluster besides their files.
type Needs struct {
	Secrets  []Secret
	Seeds    []Seed
	Networks []Network
	// Sent are only compared with their volumes.
	Sent []Sent `json:",omitempty"`
}

// Secret is a secret of the set, with the value that the set's units are to get.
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

// Network is an overlay network that sets share. It is created, outside any set, if the cluster
// has no unit of its name.
type Network struct {
	Unit unit.Name
	Text []byte
}
