package floatingip

import "time"

const (
	// rivalSilenceMax is how long an address is left to a rival that no longer announces it.
	rivalSilenceMax = 2*AnnounceEach + time.Second
	// rejoinPause lets a machine that has rejoined the cluster learn that its address has moved.
	rejoinPause = 2 * AnnounceEach
)

// deference decides how a holder behaves while its machine is cut off from the cluster.
//
// The machine can't tell a partition, in which another machine gets the address, from a quorum that
// is lost everywhere. So the holder keeps the address, but no longer announces it: neighbours that
// hear a successor follow that, and the others stay. It removes the address only while it hears the
// successor itself.
type deference struct {
	cutOffAt time.Time // when the machine was last seen to be cut off
	rivalAt  time.Time // of the last claim to which the holder has given way
}

// observe notes the machine's state, and whether another host has just claimed the address.
func (d *deference) observe(now time.Time, isCutOff, isClaimed bool) {
	if isCutOff {
		d.cutOffAt = now
	}
	if isClaimed && d.isQuiet(now) {
		d.rivalAt = now
	}
}

func (d *deference) isQuiet(now time.Time) bool { return now.Sub(d.cutOffAt) < rejoinPause }

func (d *deference) yields(now time.Time) bool { return now.Sub(d.rivalAt) < rivalSilenceMax }
