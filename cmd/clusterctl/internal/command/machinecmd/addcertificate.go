package machinecmd

import (
	"cmp"
	"context"
	"crypto/x509"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/status/expiry"
)

// describeCertificate follows describe. It names the certificate that the client gets if sudo asks for a
// password; empty if the context has one that stays, or if no context is written.
func (c *addedCluster) describeCertificate(ctx context.Context) (name string) {
	if c.byOtherMeans {
		return ""
	}
	host, _ := os.Hostname() // the user's name will do
	name = operatorName(cmp.Or(c.p.Getenv("SUDO_USER"), c.p.Getenv("USER"), c.p.Getenv("LOGNAME")), host)
	store := c.p.Contexts()
	stored, _ := store.Get(c.name) // a new context has no certificate
	credentials, err := pki.ReadCredentials(stored.CA, stored.Cert, stored.Key)
	if err != nil {
		return name
	}
	c.hasCertificate = true
	if !store.OwnsCredentials(stored) { // the user renews it, and it may have fewer rights on purpose
		return ""
	}
	if c.client != nil && c.lasts(ctx, credentials.Certificate()) {
		return ""
	}
	return credentials.Identity().Name
}

// lasts reports whether a certificate needs no renewal. The cluster may have answered through another login.
func (c *addedCluster) lasts(ctx context.Context, cert *x509.Certificate) bool {
	list, _ := c.client.Operators(ctx) // without the list, the date decides
	hasEnded := slices.ContainsFunc(list.Operators, func(o api.Operator) bool {
		return o.Serial == cert.SerialNumber.Text(16) && o.State != api.OperatorValid
	})
	own, _ := expiry.OfCertificate(cert)
	return !hasEnded && !own.IsDue(time.Now())
}

// operatorName names a user of a computer, such as ada-laptop. The login's name would not do: several people
// share an account such as ubuntu, and a viewer with that name would become an admin at the next renewal.
func operatorName(user, host string) string {
	const lengthMax = 64
	host, _, _ = strings.Cut(host, ".")
	name := regexp.MustCompile(`[^\w.]+`).ReplaceAllString(cmp.Or(user, "admin")+"-"+host, "-")
	return cmp.Or(strings.Trim(name[:min(len(name), lengthMax)], ".-"), "admin")
}
