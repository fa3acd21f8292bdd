package registry

// The keys of the records in rotation.proto. All machines watch RotationKey, and none of the others.
const (
	RotationKey       = "cluster/rotation"
	KeyReportsPrefix  = "keys/reports/"
	CallerReportKey   = KeyReportsPrefix + "caller"
	RotatedKey        = "keys/rotated"
	UndoneRotationKey = "keys/undone"
	ExposuresPrefix   = "keys/exposed/"
)

// KeyReportKey holds a machine's [KeyReport].
func KeyReportKey(m MachineID) string { return KeyReportsPrefix + string(m) }

// ExposureKey holds an [Exposure].
func ExposureKey(m MachineID) string { return ExposuresPrefix + string(m) }

// HasEnded reports whether a person's certificate is from an authority that was replaced. r is nil if the
// keys were never replaced.
func (r *Rotated) HasEnded(c *OperatorCertificate) bool {
	return r != nil && c.GetAuthorityKeyId() != r.AuthorityKeyId
}
