package registry

// NextBarrier is the number of a barrier that nobody has asked for yet. Once BarrierAsked has been
// raised to it and BarrierPassed has followed, all that the primary had at the request is durable
// there, and on each standby that can be promoted without an operator.
//
// A later primary passes the barrier, too. So a caller must also check that no election and no boot
// of the primary came between its writes and the answer.
func (d *Dataset) NextBarrier() uint64 { return d.GetBarrierAsked() + 1 }

// AwaitsSkippedBarrier says that an operation went on without a barrier, which is still pending. Any
// standby may lack the operation's result.
func (d *Dataset) AwaitsSkippedBarrier() bool { return d.GetBarrierPassed() < d.GetBarrierSkipped() }
