package certificates

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

const testDirectory = "https://acme.test/"

// issuedRecord is a certificate that the ACME server has issued some days after the epoch.
func issuedRecord(t *testing.T, a *pki.Authority, host route.Host, days time.Duration) registry.Op {
	box, err := boxOf(a)
	must(t, err)
	cert, key := site(t, a, string(host), days)
	b, err := parseBundle(slices.Concat(cert, key))
	must(t, err)
	at := hostKey(host, testDirectory)
	c := &registry.HostCertificate{}
	noteIssued(c, b, box.Seal(at, 0, b.pem), epoch().Add(days*day))
	return registry.Op{Key: at, Value: registry.Encode(c)}
}

func TestAHostRenewsItsOwnCertificateWhileItsWildcardFails(t *testing.T) {
	a := newAuthority(t)
	table := &ingress.Table{ACME: ingress.ACME{Directory: testDirectory}, DNS01: &ingress.DNS01{Provider: "/bin/hook"},
		Hosts: []ingress.Host{{Name: "*.example.org"}, {Name: "shop.example.org"}}}
	own := issuedRecord(t, a, "shop.example.org", -65)
	failure := &registry.HostCertificate{}
	forgetOtherFailure(failure, ingress.DNSAccess{Provider: "/bin/hook"})
	noteFailure(failure, ingress.Outcome{Problem: "CAA forbids wildcards", Refused: true}, epoch())
	failed := registry.Op{Key: hostKey("*.example.org", testDirectory), Value: registry.Encode(failure)}
	for _, tt := range []struct {
		name    string
		records []registry.Op
		isDue   bool
		problem string
	}{
		{"the wildcard is refused", []registry.Op{own, failed}, true, "CAA forbids"},
		{"the wildcard is on its way", []registry.Op{own}, false, "being issued"},
		{"the wildcard is issued", []registry.Op{own, issuedRecord(t, a, "*.example.org", -1)}, false, ""},
		{"a new host stays out of the logs", []registry.Op{failed}, false, "CAA forbids"},
	} {
		r := NewReader(viewOf(t, tt.records), a, table, epoch())
		isDue := r.due("shop.example.org", ingress.StepOrder)
		problem := r.Describe(table.Hosts[1]).Problem
		if isDue != tt.isDue || !strings.Contains(problem, tt.problem) {
			t.Errorf("%s: due is %t, and the problem is %q", tt.name, isDue, problem)
		}
	}
}

func TestAHostKeepsAFormerWildcardUntilItHasItsOwn(t *testing.T) {
	a := newAuthority(t)
	table := &ingress.Table{ACME: ingress.ACME{Directory: testDirectory}}
	wildcard := issuedRecord(t, a, "*.example.org", -10)
	shop := ingress.Host{Name: "shop.example.org"}
	for _, tt := range []struct {
		name    string
		host    ingress.Host
		records []registry.Op
		expires string
	}{
		{"its order is due", shop, []registry.Op{wildcard}, "2030-03-22"},
		{"its own has expired", shop, []registry.Op{wildcard, issuedRecord(t, a, shop.Name, -91)}, "2030-03-22"},
		{"it has its own", shop, []registry.Op{wildcard, issuedRecord(t, a, shop.Name, -1)}, "2030-03-31"},
		{"the wildcard has expired", shop, []registry.Op{issuedRecord(t, a, "*.example.org", -91)}, "0001-01-01"},
		{"it is two labels below", ingress.Host{Name: "a.shop.example.org"}, []registry.Op{wildcard}, "0001-01-01"},
		{"it wants another authority", ingress.Host{Name: shop.Name, ClusterCertificate: true},
			[]registry.Op{wildcard}, "0001-01-01"},
	} {
		s := NewReader(viewOf(t, tt.records), a, table, epoch()).state(tt.host)
		hasOwn := tt.expires == "2030-03-31"
		if got := s.Expires.Format(time.DateOnly); got != tt.expires || (s.In > 0) != hasOwn {
			t.Errorf("%s: it expires on %s, and the next step is in %v", tt.name, got, s.In)
		}
	}
}
