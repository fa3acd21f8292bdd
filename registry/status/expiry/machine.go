package expiry

import (
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
)

// Fact is the fact of a machine that says when its certificate expires, in RFC 3339. A machine with the
// cluster's keys has none, because it can renew its certificate at any time.
const Fact = "certificate-expires"

// Machine is the certificate of a machine that needs a token once the certificate has expired.
type Machine struct {
	Expires  time.Time // zero: not known, or the machine needs no token
	IsWorker bool
}

// OfMachine reads what a machine reported last.
func OfMachine(facts map[string]string) Machine {
	expires, _ := time.Parse(time.RFC3339, facts[Fact]) // zero without the fact
	return Machine{Expires: expires, IsWorker: facts[registry.FactWorker] == "yes"}
}

// Fact is the value of [Fact].
func (m Machine) Fact() string { return m.Expires.UTC().Format(time.RFC3339) }

// IsDue says whether the certificate ends within [Notice], or has ended. A machine that runs has
// renewed it three months earlier.
func (m Machine) IsDue(now time.Time) bool {
	return !m.Expires.IsZero() && m.Expires.Sub(now) <= Notice
}

// IsExpired says whether the certificate has ended.
func (m Machine) IsExpired(now time.Time) bool { return !m.Expires.IsZero() && now.After(m.Expires) }

// End says when the certificate ends, as a clause about the machine.
func (m Machine) End(now time.Time) string { return "its certificate " + endText(m.Expires, now) }

// Remedy tells somebody elsewhere how the machine of this name gets a new certificate.
func (m Machine) Remedy(name string) string {
	return pki.TokenCommand(m.IsWorker) + ", then on " + name + ": clusterd join TOKEN; it keeps its units and volumes"
}

// OwnMessage tells somebody on the machine that its certificate has expired, and what to do.
func (m Machine) OwnMessage(now time.Time) string {
	return "this machine's certificate " + endText(m.Expires, now) +
		"; if its clock is right, " + pki.RenewWithToken(m.IsWorker)
}
