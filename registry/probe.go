package registry

// The prefixes of [Probe] and [Findings] records. Every machine follows cluster/ anyway, so
// probes need no watch of their own.
const (
	ProbesPrefix   = "cluster/probes/"
	FindingsPrefix = "findings/"
)

// ProbesMax is how many probes a cluster may have. A machine's findings have to fit one record.
const ProbesMax = 1000

func ProbeKey(subject string) string { return ProbesPrefix + subject }
func FindingsKey(m MachineID) string { return FindingsPrefix + string(m) }
