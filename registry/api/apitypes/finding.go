package apitypes

import "strconv"

// Finding is what a machine has of a path, a device or a program that a unit needs.
type Finding int32

// The findings. Their numbers are stored and sent, so they never change.
const (
	FindingAbsent  Finding = 0
	FindingPresent Finding = 1
	FindingEmpty   Finding = 2 // a directory for data, with nothing in it
	FindingUnknown Finding = 3 // its file system hangs, or returns an error
)

// String returns the name that the finding has in the stored record.
func (f Finding) String() string {
	switch f {
	case FindingAbsent:
		return "FINDING_ABSENT"
	case FindingPresent:
		return "FINDING_PRESENT"
	case FindingEmpty:
		return "FINDING_EMPTY"
	case FindingUnknown:
		return "FINDING_UNKNOWN"
	}
	return strconv.Itoa(int(f))
}
