// This file declares the calls that list the backups of volumes in their repositories.

package backupcalls

import (
	"fmt"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// ListMax is how long a machine works on a [LocalListCall]. Its caller waits longer, to get restic's last error.
const ListMax = 23 * time.Second

var (
	// ListCall's parameters are optional. It is not for viewers,
	// because it sends a secret to a machine.
	ListCall = rpc.Call[api.None, List]{Method: "GET", Path: "/volume-backups", Query: "volume secret machine", Allow: api.ForOperators,
		Summary: "The backups of volumes, as their repositories list them"}
	// LocalListCall needs no dataset on the machine.
	LocalListCall = rpc.Call[Repository, List]{Method: "POST", Path: "/local/volume-backups", Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "List the backups in a repository, as this machine reaches it"}
)

// Repository says where to look.
type Repository struct {
	Secret []byte `json:"secret"` // its value
}

// Backup is one snapshot of one volume.
type Backup struct {
	Volume  string    `json:"volume"`
	ID      string    `json:"id"`
	Time    time.Time `json:"time"`
	Instant time.Time `json:"instant"`         // of its data; the same for volumes that were backed up together
	Bytes   int64     `json:"bytes,omitempty"` // 0: not known
	Cluster string    `json:"cluster,omitempty"`
	History string    `json:"history,omitempty"` // tells apart volumes that have had the same name
	Tags    []string  `json:"tags"`              // restic's
	Secret  string    `json:"secret"`            // the name of the one that describes the repository
}

// OmitsTag is on a backup that lacks files of its volume.
const OmitsTag = "omits=files"

// OmissionNotes warn of a backup with [OmitsTag].
func OmissionNotes(volume, id string, tags []string) []string {
	if !slices.Contains(tags, OmitsTag) {
		return nil
	}
	const format = "backup %.8s of %s lacks files: the volume had nested subvolumes or very long paths"
	return []string{fmt.Sprintf(format, id, volume)}
}

// List has each volume's oldest backup first.
type List struct {
	Backups []Backup `json:"backups"`
	Missing []string `json:"missing,omitempty"` // why some repositories are not listed
}
