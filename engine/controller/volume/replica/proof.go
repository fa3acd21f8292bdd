package replica

import (
	"fmt"
	"slices"
	"strings"
)

// vouchers returns the listed standbys that have answered in an election, and whose writes the best
// copy has. Each has all confirmed writes, unless its disk was reverted.
func (k confirmations) vouchers(best string) []string {
	return slices.DeleteFunc(slices.Clone(k.d.Confirming.GetStandbys()), func(id string) bool {
		return !k.offersWholeCopy(id) || k.hasOtherBranch(id, best)
	})
}

// hasOtherBranch says that a machine has answered with writes that the best copy surely lacks.
func (k confirmations) hasOtherBranch(id, best string) bool {
	own := lineOf(k.current(id))
	chosen := lineOf(k.current(best))
	return own.Marked() && chosen.Marked() && !chosen.Contains(own)
}

// lacksConfirmed says that the best copy may lack a write that a caller saw confirmed, even if no
// standby's disk was reverted.
func (k confirmations) lacksConfirmed(best string) bool {
	contradicts := func(witness string) bool { return k.hasOtherBranch(witness, best) }
	return k.d.Confirming != nil && (len(k.vouchers(best)) == 0 || slices.ContainsFunc(k.d.Witnesses, contradicts))
}

// hasProof says that the best copy in an election surely has all confirmed writes.
func (k confirmations) hasProof(best string) bool {
	proves := func(id string) bool {
		knowsEarlierBoot := len(k.d.Witnesses) == 0 || slices.Contains(k.d.Witnesses, id)
		return k.current(id).WasSeenInThisBoot() && knowsEarlierBoot
	}
	return !k.lacksConfirmed(best) && !k.Reports[best].GetPartial() && slices.ContainsFunc(k.vouchers(best), proves)
}

// ignoresMaxLoss says that a copy with all confirmed writes may be promoted however old it is. The
// default limit would turn each long burst into a time without failover. Only a written confirm=always
// chooses that, since writes that no route covers have no limit then.
func (k confirmations) ignoresMaxLoss() bool {
	return k.d.ConfirmsAlways && !k.HasMaxLoss && !k.d.ConfirmsImplied
}

// confirmedObstacle says why only a person may promote the best copy; empty: confirmed writes are no reason.
func (k confirmations) confirmedObstacle(best, absent string) string {
	// A primary that has not served since it was set back has nothing to wait for.
	isAllThatIsLeft := k.setBack() != nil && k.setBack().ServedMs == 0 && absent == "" && !k.d.ConfirmsAlways
	var doubt string
	switch {
	case k.d.AcceptLoss, isAllThatIsLeft:
		return ""
	case k.lacksConfirmed(best):
		doubt = "may lack writes that callers saw confirmed"
	case k.d.ConfirmsAlways && !k.hasProof(best):
		doubt = "was not seen since a reboot, and lacks confirmed writes if its disk was reverted"
	default:
		return ""
	}
	choice := fmt.Sprintf("accept that %s: clusterctl volume promote %s", k.lossLimit().describeLoss(best), k.d.Volumes[0])
	if !k.machine(k.d.Primary).Ready {
		choice = k.election().waitOr() + choice
	}
	return fmt.Sprintf("the copy on %s %s; %s", k.machine(best).Name, doubt, choice)
}

// describeConfirmed ends a failover's event with what is known of the confirmed writes.
func (k confirmations) describeConfirmed(best string) string {
	switch {
	case k.d.Confirming == nil:
		return ""
	case k.lacksConfirmed(best), k.Reports[best].Partial:
		return "; confirmed writes may be among them"
	case len(k.Beside) > 0:
		return "; " + strings.Join(k.Beside, ", ") + " did not go back to the same instant, which can lose confirmed work"
	case k.Reports[k.d.Primary].GetFlushProblem() != "":
		return "; a standby was in sync, but a renamed file without fsync may be empty"
	case !k.hasProof(best):
		return "; confirmed writes are kept only if no disk was reverted at a reboot"
	}
	return ", but none that the ingress has confirmed"
}
