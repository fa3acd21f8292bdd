package space

const (
	// HeadroomBytes is the least free space of a pool in a file. Writers must not outrun the file's growth,
	// and btrfs allocates space in large chunks.
	HeadroomBytes = 1 << 30
	// StepBytes is how far such a file grows beyond its target, so that its size seldom changes.
	StepBytes = 512 << 20

	// fairShareBytes is the free space of a pool with little data on a large disk.
	fairShareBytes = 8 << 30
)

// Demand is the free space that a pool in a file is to keep for its volumes. Programs see only the free
// space inside the file, and some size themselves by it, so the file grows ahead of the data.
type Demand struct {
	// FairShare asks for more than [HeadroomBytes] even without a reservation: 8 GiB, or a third of the
	// pool's data if that is more, but at most half of the available space. It is false for a pool without
	// volumes, and with SharedDisk=yes, where each machine would take half of what the others have left.
	FairShare bool
	// ReservedBytes has the DataFree= of each dataset. All volumes see the same free space, so these
	// reservations don't add up: the largest one counts.
	ReservedBytes []int64
	// Unknown says that the volumes are not known yet. Any free space in the pool may then be reserved.
	Unknown bool
}

// LargestReservation returns the largest reservation of at most limitBytes; 0 if there is none.
func (d Demand) LargestReservation(limitBytes int64) (largest int64) {
	for _, bytes := range d.ReservedBytes {
		if bytes <= limitBytes {
			largest = max(largest, bytes)
		}
	}
	return largest
}

// TargetFreeBytes returns the free space up to which a pool with usedBytes of data grows its file.
//
// availableBytes is the free space that the pool would have if it took all spare space of its disk. A
// larger reservation is ignored: it would fill the disk, and still not be met.
func (d Demand) TargetFreeBytes(usedBytes, availableBytes int64) int64 {
	target := int64(HeadroomBytes)
	if d.FairShare {
		wanted := max(fairShareBytes, usedBytes/3)
		// The file shrinks only once it is two steps above its target, and must stay within the half.
		allowed := availableBytes/2 - 2*StepBytes
		target = max(target, min(wanted, allowed))
	}
	return max(target, d.LargestReservation(availableBytes))
}
