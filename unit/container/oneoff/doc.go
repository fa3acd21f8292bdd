// Package oneoff has the words on which clusterctl and nsrun agree for a one-off container.
//
// Its unit is an ordinary one, so it gets its machine, image, secrets, networks and volumes as any
// other. But nsrun starts the container only when a client's exec session brings the command and
// the standard streams. A unit that is started again, on any machine, therefore runs nothing.
//
// Package engine/controller/oneoff destroys the unit afterwards.
package oneoff

const (
	// Annotation makes nsrun run wait for a client.
	Annotation = "clusterd.one-off=yes"
	// Start stands for the program in the exec request that starts the container. Any further
	// arguments follow those that the unit has.
	Start = "clusterd.one-off"
)
