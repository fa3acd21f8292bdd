package space

const (
	// HeadroomBytes are kept free in every pool in a file: writers must not outrun its growth, and
	// btrfs allocates space in large chunks.
	HeadroomBytes = 1 << 30
	// StepBytes is how far such a file grows beyond its need, so that its size seldom changes.
	StepBytes = 512 << 20

	shareBytes = 8 << 30
)

// Demand is the free room that the volumes in a pool ask for. They all see the same free room, so
// reservations don't add up.
type Demand struct {
	Share     bool    // the pool is to have its fair share of the disk
	FreeBytes []int64 // each DataFree=
	// Unknown says that the volumes are not known yet, so any room that the pool has may be reserved.
	Unknown bool
}

// Largest returns the largest reservation of at most limitBytes; 0 if there is none.
func (d Demand) Largest(limitBytes int64) (largest int64) {
	for _, bytes := range d.FreeBytes {
		if bytes <= limitBytes {
			largest = max(largest, bytes)
		}
	}
	return largest
}

// Keeps returns the free room for which a pool in a file grows. totalBytes is the space that it would
// have with all the spare room of its disk. A reservation beyond that counts for nothing: it would
// fill the disk, and still not be met.
func (d Demand) Keeps(usedBytes, totalBytes int64) int64 {
	bytes := int64(HeadroomBytes)
	if d.Share {
		half := totalBytes/2 - 2*StepBytes // the file shrinks only once it has two steps too many
		bytes = max(bytes, min(max(shareBytes, usedBytes/3), half))
	}
	return max(bytes, d.Largest(totalBytes))
}

// DiskForecast is the space that a machine has for volumes, whether or not it has made its pool yet.
type DiskForecast struct {
	PlainBytes int64 `json:"plainBytes"` // free for a volume outside the pool
	UsedBytes  int64 `json:"usedBytes"`  // in the pool
	TotalBytes int64 `json:"totalBytes"` // the most that can be free in the pool
	InFile     bool  `json:"inFile"`     // otherwise programs see all of TotalBytes
	Share      bool  `json:"share"`      // as in Demand
}

// Visible returns the free room that a program with this DataFree= can count on in the pool.
func (o DiskForecast) Visible(freeBytes int64) int64 {
	if !o.InFile {
		return o.TotalBytes
	}
	demand := Demand{Share: o.Share, FreeBytes: []int64{freeBytes}}
	return min(demand.Keeps(o.UsedBytes, o.TotalBytes), o.TotalBytes)
}
