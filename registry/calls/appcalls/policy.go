package appcalls

import (
	"reflect"

	"github.com/clusterd/clusterd/registry"
)

// Policy says what a set's deployers may do. In a request, what is zero stays as it is.
type Policy struct {
	// Isolated refuses what would let them reach beyond the set.
	Isolated bool `json:"isolated,omitempty"`
	// NoControlMachines keeps the set's units off control machines, whoever applies them.
	NoControlMachines bool `json:"noControlMachines,omitempty"`
	// RunImages are patterns of the images that they may run in an isolated set, besides pushed ones.
	RunImages []string `json:"runImages,omitempty"`
	// ExternalVolumes may be mounted as external volumes. Any number of sets may have this grant for a volume.
	ExternalVolumes []string `json:"externalVolumes,omitempty"`

	Copies        uint32   `json:"copies,omitempty"`        // the highest Copies=
	BackupSecrets []string `json:"backupSecrets,omitempty"` // for Backup=
	MayUnprotect  bool     `json:"mayUnprotect,omitempty"`  // they may end or reduce copies, backups and guards

	RouteOptions []string `json:"routeOptions,omitempty"` // password=SECRET or auth=URL
	Guards       []string `json:"guards,omitempty"`       // values of Route=, whose guards their routes must have

	Units       uint64 `json:"units,omitempty"`
	RecordBytes uint64 `json:"recordBytes,omitempty"` // of units, files, secrets and history
	ImageBytes  uint64 `json:"imageBytes,omitempty"`  // of pushed images
}

// GrantUsage is what counts against the limits of a [Policy].
type GrantUsage struct {
	Units       uint64 `json:"units"`
	RecordBytes uint64 `json:"recordBytes"`
	ImageBytes  uint64 `json:"imageBytes"`
}

// IsEmpty says that it has no setting.
func (p Policy) IsEmpty() bool { return reflect.ValueOf(p).IsZero() }

// PolicyOf returns the policy in a record.
func PolicyOf(g *registry.Grant) Policy {
	return Policy{
		Isolated: g.Isolated, NoControlMachines: g.WorkersOnly, RunImages: g.Images, ExternalVolumes: g.ExternalVolumes,
		Copies: g.Copies, BackupSecrets: g.BackupSecrets, MayUnprotect: g.MayUnprotect,
		RouteOptions: g.RouteOptions, Guards: g.Guards,
		Units: g.UnitsMax, RecordBytes: g.RecordBytes, ImageBytes: g.ImageBytes,
	}
}
