// Package paths is the hook that checks the machine's paths that a unit's container binds.
//
// As with podman, a container doesn't start without them: an empty directory in their place
// would look like lost data. The machine refuses the unit, which may find another one, and
// withdraws the refusal when the path appears.
package paths
