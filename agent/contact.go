package agent

import "time"

// contact is whether the registry answers this machine's heartbeats.
type contact struct {
	failingSince time.Time // zero: the last heartbeat was answered
	isCutOff     bool
	isReported   bool // by this process: an earlier one may have reported anything
}

// noteContact calls [Config].CutOff with a heartbeat's result. Half a lease of failures counts as cut
// off, which is before another machine can get this one's units.
func (p *presence) noteContact(sent time.Time, err error) {
	c := &p.contact
	isCutOff := err != nil
	if !isCutOff {
		c.failingSince = time.Time{}
	} else if c.failingSince.IsZero() {
		c.failingSince = sent
	}
	isTooEarly := isCutOff && time.Since(c.failingSince) < p.LeaseTTL/2
	isKnown := c.isReported && c.isCutOff == isCutOff
	if p.CutOff == nil || isTooEarly || isKnown {
		return
	}
	c.isCutOff = isCutOff
	c.isReported = true
	if err := p.CutOff(isCutOff); err != nil {
		p.Log.Warn("floating addresses not told whether the cluster store answers", "error", err)
	}
}
