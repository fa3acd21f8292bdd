package certificates

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/records"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// withDeadRecords adds to an ACME server's refusal the DNS records that have led it to a machine that
// does not serve. Browsers try a name's next address, so the site seems to work; ACME servers don't.
func withDeadRecords(p *status.Snapshot, host route.Host, refusal string) string {
	called := addressesIn(refusal)
	for _, id := range ingressstatus.Machines(p) {
		m := p.Machine(id)
		state := m.State
		if m.Reachable() {
			if ingress.FaultOf(m.Record) == "" {
				continue
			}
			state = "not serving"
		}
		for _, address := range records.OfMachine(m.Record) {
			if called[address] {
				refusal += fmt.Sprintf("; %s is %s, so remove the DNS record %s %s %s",
					p.Called(id), state, host, records.TypeOf(address), address)
			}
		}
	}
	return refusal
}

// addressesIn finds the IP addresses in a text. ACME has no field for the one that a server has called.
func addressesIn(text string) map[netip.Addr]bool {
	found := map[netip.Addr]bool{}
	isSeparator := func(c rune) bool { return strings.ContainsRune(` ,;"/()[]>`, c) }
	for word := range strings.FieldsFuncSeq(text, isSeparator) {
		withoutPort, _, _ := strings.Cut(word, ":")
		for _, candidate := range []string{word, strings.TrimSuffix(word, ":"), withoutPort} {
			if address, err := netip.ParseAddr(candidate); err == nil {
				found[address] = true
			}
		}
	}
	return found
}
