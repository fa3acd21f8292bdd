package phrase

import "fmt"

// Kept names the units that a failed release has not taken back.
func Kept[T ~string](names []T) string {
	verb := "stay"
	if len(names) == 1 {
		verb = "stays"
	}
	return fmt.Sprintf("%s %s at the new version, since a downgrade could harm data", Join(names, ", "), verb)
}

// DataRollback is the command that gives a set the units and the data of a release.
func DataRollback(set string, release uint64) string {
	return fmt.Sprintf("clusterctl rollback --set %s %d --data", ShellWord(set), release)
}
