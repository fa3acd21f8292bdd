package node

import (
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/status/expiry"
)

// ownExpiry is the end of this machine's certificate; zero if the machine has the keys to renew it at any time.
func (d *daemon) ownExpiry() expiry.Machine {
	if d.id.PKI.Has(pki.CAKey) {
		return expiry.Machine{}
	}
	return expiry.Machine{Expires: d.id.Credentials.Certificate().NotAfter, IsWorker: d.id.IsWorker()}
}

// addExpiry adds the fact by which the cluster knows, while this machine is off, when it will need a token.
func (d *daemon) addExpiry(facts map[string]string) {
	if own := d.ownExpiry(); !own.Expires.IsZero() {
		facts[expiry.Fact] = own.Fact()
	}
}

// reportExpiry has that fact written again if it differs from the one that was reported, and returns it.
func (d *daemon) reportExpiry(reported string) string {
	fact := d.ownExpiry().Fact()
	a := d.agent.Load()
	if a == nil || fact == reported {
		return reported
	}
	a.ReportFaults()
	return fact
}
