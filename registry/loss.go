package registry

// IsReplacedBy says that the units of a lost volume may go on with another copy, which was last used at
// usedUnixMs. That is so if the removed machine is back with it, or if it was restored or used since.
// An older copy would be a silent step back.
func (v *LostVolume) IsReplacedBy(isSameMachine bool, usedUnixMs int64) bool {
	return isSameMachine || usedUnixMs > v.UsedUnixMs
}
