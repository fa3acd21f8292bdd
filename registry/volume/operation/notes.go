package operation

import "github.com/clusterd/clusterd/registry"

// unlockedNote is followed by the cause.
func (k *planner) unlockedNote(m string) string {
	return "the standby " + k.called(m) + " has not locked the volumes: "
}

func (k *planner) askedBackNote(part *registry.OperationPart) string {
	return "volume " + part.Volumes[0] + " is asked to move back to " + k.called(part.Machine) + ", to undo the restore there"
}

func lateNote(part *registry.OperationPart, phase registry.OperationPhase) string {
	state := "earlier"
	if phase == Undo {
		state = "restored"
	}
	return "the standbys of volume " + part.Volumes[0] + " may still have the " + state + " data; see clusterctl volume list"
}
