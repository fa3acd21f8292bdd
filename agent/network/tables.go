package network

import "strings"

// DivertTable leads login ports of floating addresses to the ingress, while DivertFile exists; see package
// agent/service/divert. Only root may enter the file's directory.
const (
	DivertTable = "clusterd-ingress-divert"
	DivertFile  = "/run/clusterd/ingress/divert.json"
)

// ClosedTable closes the ports behind guards, while ClosedDir has files; see package agent/service/closed.
const (
	ClosedTable = "clusterd-ingress-closed"
	ClosedDir   = "/run/clusterd/ingress/closed"
)

// IsOurTable says whether one of our programs makes an nftables table of this name. An
// administrator may well call another one "clusterd-ports".
func IsOurTable(name string) bool {
	switch strings.TrimSuffix(name, " ") { // see package owned
	case DivertTable, ClosedTable:
		return true
	case Table, Table + "-guard", NamesTable, OverlayTable, OverlayTable + "-timeouts", "clusterd-guard":
		return true
	}
	return strings.HasPrefix(name, Table+"-leaving-")
}
