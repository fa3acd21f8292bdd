package replica

// previousReport has the fields of a report that only a clusterd of 0.5 reads.
type previousReport struct {
	// CanHold is always true. Without it, that clusterd holds no unit back for a restore.
	CanHold bool `json:"canHold,omitempty"`
}
