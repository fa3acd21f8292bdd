package compose

// Deployed is what a cluster has of a project.
type Deployed struct {
	// Units has no instances. Replicas keep these names.
	Units map[string]bool
	// Services and MayNotSeed are fetched only for a conversion that asks, or if HasDeployers is set.
	Services map[string]DeployedService
	// MayNotSeed says that the caller's role can't fill a new volume.
	MayNotSeed bool
	// HasDeployers says that deployers apply the project too, and ForDeployer that one does now.
	HasDeployers, ForDeployer bool
}

// DeployedService describes the first unit of a service.
type DeployedService struct {
	Machine string // its name; empty: the unit is not on exactly one
	Active  bool
	// Stays says that it has volumes, paths or devices there.
	Stays bool
	Text  string
}

// VolumePlace is where a volume is, and which units have had it.
type VolumePlace struct {
	Machine string
	Units   []string
}
