package apitypes

// MachineID is a machine's identity: the 32 hexadecimal digits of machine-id(5).
type MachineID string

// Short is the abbreviation lists show, as fleet's did.
func (m MachineID) Short() string {
	if len(m) <= 8 {
		return string(m)
	}
	return string(m[:8]) + "..."
}

// Revision is a point in the history of the cluster store; 0 is before everything.
type Revision int64
