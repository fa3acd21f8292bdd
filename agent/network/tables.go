package network

import "strings"

// IsOurTable says whether one of our programs makes an nftables table of this name. An
// administrator may well call another one "clusterd-ports".
func IsOurTable(name string) bool {
	switch strings.TrimSuffix(name, " ") { // see package owned
	case Table, Table + "-guard", NamesTable, OverlayTable, OverlayTable + "-timeouts", "clusterd-guard":
		return true
	}
	return strings.HasPrefix(name, Table+"-leaving-")
}
