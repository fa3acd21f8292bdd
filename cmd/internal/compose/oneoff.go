package compose

import "github.com/clusterd/clusterd/unit"

// OneOff asks for a copy of one service in place of the project's units, as for compose run. The
// command and the values of further variables are not part of the unit, which viewers can read.
type OneOff struct {
	Service string
	ID      string // makes the unit's name unique
	// HasCommand says that the client brings one, so the unit must not have the service's.
	HasCommand bool
	// Launched are the project's units that are started.
	Launched []unit.Name

	// The rest is as the flags of docker compose run.
	Entrypoint                                *string
	Name, User, WorkDir                       string
	Variables, EnvFiles                       []string
	Labels, Publish, Volumes, CapAdd, CapDrop []string
	ServicePorts, UseAliases, NoDeps          bool
}
