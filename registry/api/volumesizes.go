package api

// VolumeSizesCall reads the metadata of all snapshots, so it is slower than [VolumeSnapshotsCall].
var VolumeSizesCall = Call[None, VolumeSizes]{Method: "GET", Path: "/volumes/{volume}/sizes", Allow: ForViewers,
	Summary: "The disk space that a volume and its snapshots take, on all its machines"}

// VolumeSizes are those of all volumes that are replicated with a volume.
type VolumeSizes struct {
	LimitBytes int64       `json:"limitBytes,omitempty"` // of DataMax=
	Copies     []CopySizes `json:"copies"`
	Missing    []string    `json:"missing,omitempty"` // why some machines are not listed
}

// CopySizes is the disk space of one machine's copy, without metadata.
type CopySizes struct {
	MachineName
	DataBytes     int64            `json:"dataBytes"`     // of the newest state
	SnapshotBytes int64            `json:"snapshotBytes"` // that only snapshots hold
	OwnBytes      map[string]int64 `json:"ownBytes"`      // by snapshot: what deleting only that one would free
}
