package replica

import (
	"maps"
	"slices"
	"strings"
)

// torn says why the units would not find all their volumes, as of one instant, if a standby took
// over; empty: they would, or an operator has accepted that.
func (k election) torn(best string) string {
	if k.d.AcceptLoss || k.Reports[best].GetLive() != nil {
		return ""
	}
	joined := strings.Join(slices.Sorted(maps.Keys(k.d.Sources)), ", ")
	choice := k.waitOr() + "accept that: clusterctl volume promote " + k.d.Volumes[0]
	switch anchors := k.d.Anchors(); {
	case joined != "" && (best == "" || k.Reports[best].Partial):
		return "no standby has " + joined + " since it joined these volumes, so it would be of an earlier instant, or empty; " + choice
	case best == "":
	case len(anchors) > 0:
		return "its units also need " + strings.Join(anchors, ", ") + ", of which there is no copy; " + choice
	case len(k.d.Apart) > 0:
		return "its copy and that of " + strings.Join(slices.Sorted(maps.Keys(k.d.Apart)), ", ") + " are of different instants, which can corrupt a database; " + choice
	}
	return ""
}

// declineIfAnchored refuses a move that would leave plain volumes of the units behind.
func (k moves) declineIfAnchored() {
	if anchors := k.d.Anchors(); len(anchors) > 0 {
		k.decline("its units also need " + strings.Join(anchors, ", ") + ", which is not replicated with it yet; see clusterctl volume problems")
	}
}
