package compose

// Query asks for a project's outline in place of its units. A request with a query may have no
// files: they are then looked for as docker compose does.
type Query struct {
	// Config asks for the merged file too: yaml or json.
	Config string
}

// Outline is what the verbs of clusterctl compose need to know of a project. A project that can't
// be converted has one too, so that it can still be stopped.
type Outline struct {
	// Files, EnvFiles and Dir are for further requests. Without Files, none was found.
	Files, EnvFiles []string
	Dir             string

	Services []Service // of all profiles, sorted by name
	Volumes  []Volume  // sorted by key
	Config   []byte
	// RemoveOrphans and IgnoreOrphans are COMPOSE_REMOVE_ORPHANS and COMPOSE_IGNORE_ORPHANS.
	RemoveOrphans, IgnoreOrphans bool
	// Renamed says that -p or COMPOSE_PROJECT_NAME has given the project its name.
	Renamed bool
}

// Service is a service of the files.
type Service struct {
	Name, Image  string
	Profiles     []string
	Active       bool // it has no profile, or one that is chosen
	ScaledToZero bool
	LeftOut      bool // the cluster does its work, so it gets no unit
	HasPreStop   bool
	DependsOn    []string
	// RestartsWith are its dependencies with restart: true.
	RestartsWith []string
	// NeedsHealthy are those that it requires with service_healthy.
	NeedsHealthy []string
	Volumes      []string // the keys of its named volumes
}

// Volume is an entry of the top-level volumes.
type Volume struct {
	Key, Name string
	// Foreign says that the data is not the project's: the volume is external, or mounts a device.
	Foreign bool
}

// Shadowed has a note for each compose file of a directory that another one comes before.
func Shadowed(dir string) []string {
	var found Found
	_ = found.add(dir) // without files there are no notes
	return found.Notes
}
