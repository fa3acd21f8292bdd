package registry

import "slices"

// The keys of operations on volumes.
const (
	OperationsPrefix = "operations/"
	// LastOperationKey is written with each new operation, so that two can't begin unaware of each other.
	LastOperationKey = "owners/last-operation"
	// OperationIDPrefix begins the ID of each operation.
	OperationIDPrefix = "op-"
)

// OperationKey holds an [Operation].
func OperationKey(id string) string { return OperationsPrefix + id }

// VolumeLocksOf is followed by the IDs of the operations whose locks a machine must keep.
func VolumeLocksOf(m MachineID) string { return ClusterPrefix + "volume-locks/" + string(m) + "/" }

// Volumes are those of all parts.
func (o *Operation) Volumes() (volumes []string) {
	for _, part := range o.GetParts() {
		volumes = append(volumes, part.Volumes...)
	}
	return volumes
}

// Ended says that at most spare copies are left to delete.
func (o *Operation) Ended() bool { return o.Phase == OperationPhase_OPERATION_ENDED }

// Releasing says that a rollback has restored its volumes, and its release is starting the units.
func (o *Operation) Releasing() bool {
	return o.BackTo != 0 && o.Switched && o.Phase == OperationPhase_OPERATION_ACT
}

// Exclusive says that no container may start with the volumes.
func (o *Operation) Exclusive() bool {
	return o.Kind != OperationKind_OPERATION_HAND_OVER && o.Phase < OperationPhase_OPERATION_START && !o.Releasing()
}

// Concerns says whether a unit has one of the volumes, or is stopped for them.
func (o *Operation) Concerns(unit string) bool {
	return slices.Contains(o.Stop, unit) || slices.Contains(o.Users, unit)
}

// Canceled reports whether the operation's failure is a user's cancellation. It is not once the
// operation has been given up, which replaces the failure.
func (o *Operation) Canceled() bool { return o.Cancellation != "" && o.Cancellation == o.Failure }
