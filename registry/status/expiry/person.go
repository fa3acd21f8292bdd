package expiry

import (
	"crypto/x509"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

// Notice is how long ahead the end of a certificate is announced.
const Notice = 30 * 24 * time.Hour

// Person is the certificate of a person or a program.
type Person struct {
	Name            string
	Role            pki.Role
	Sets            []string // of a deployer
	Issued, Expires time.Time
}

// OfCertificate reads a certificate, without verifying it; false if it is not a person's.
func OfCertificate(cert *x509.Certificate) (Person, bool) {
	id, err := pki.IdentityOf(cert)
	if err != nil || !id.Role.IsPerson() {
		return Person{}, false
	}
	return Person{id.Name, id.Role, pki.SetsOf(cert), pki.IssuedAt(cert), cert.NotAfter}, true
}

// OfListed reads an entry of the cluster's list of people.
func OfListed(o api.Operator) Person {
	return Person{o.Name, pki.Role(o.Role), o.Sets, o.Issued, o.Expires}
}

// IsDue says whether the certificate ends soon, or has ended. One that lasts less than three times
// [Notice] is due in its last third, since it would otherwise be due from its first day.
func (p Person) IsDue(now time.Time) bool {
	return p.Expires.Sub(now) <= min(Notice, p.Expires.Sub(p.Issued)/3)
}

// IsExpired says whether the certificate has ended.
func (p Person) IsExpired(now time.Time) bool { return now.After(p.Expires) }

// IsTemporary says whether the certificate is so short that it was probably meant to run out.
func (p Person) IsTemporary() bool { return p.Expires.Sub(p.Issued) <= Notice }

// End completes the sentence "the certificate ...".
func (p Person) End(now time.Time) string { return endText(p.Expires, now) }

// Flags are those of clusterd operator that give the same rights.
func (p Person) Flags() string {
	if len(p.Sets) == 0 {
		return "--role " + string(p.Role)
	}
	return "--role " + string(p.Role) + " --set " + strings.Join(p.Sets, ",")
}

// RenewCommand makes another certificate with the same rights. It names them, so it also works
// while the registry is down.
func (p Person) RenewCommand() string { return "clusterd operator " + p.Name + " " + p.Flags() }

// Advice tells an admin what to do about a certificate that ends.
func (p Person) Advice() string {
	return "on a control machine: " + p.RenewCommand() + "; or if it is no longer needed: clusterctl operator revoke " + p.Name
}

// Message tells the certificate's user of its end, and what to do.
func (p Person) Message(now time.Time) string {
	return "the certificate of " + p.Name + " " + p.End(now) +
		"; have another one made on a control machine: " + p.RenewCommand()
}

func endText(end, now time.Time) string {
	day := end.UTC().Format("2006-01-02 15:04 MST")
	if now.After(end) {
		return "expired on " + day
	}
	return "expires on " + day
}

// HasEndedEarly says that a rotation of the keys has ended a certificate before its date.
func HasEndedEarly(o api.Operator, now time.Time) bool {
	return o.State == api.OperatorExpired && o.Expires.After(now)
}

// Ending returns the people who are about to lose their access, or have lost it, each by the
// certificate that lasts longest. It keeps the order of the list.
func Ending(list []api.Operator, now time.Time) (ending []Person) {
	var names []string
	longest := map[string]Person{}
	newest := map[string]time.Time{}
	for _, o := range list {
		if o.Issued.After(newest[o.Name]) {
			newest[o.Name] = o.Issued
		}
		if o.State == api.OperatorRevoked || HasEndedEarly(o, now) { // a rotation has its own problem
			continue
		}
		known, isKnown := longest[o.Name]
		if !isKnown {
			names = append(names, o.Name)
		}
		if o.Expires.After(known.Expires) {
			longest[o.Name] = OfListed(o)
		}
	}
	for _, name := range names {
		p := longest[name]
		// The end is intended if the certificate was a temporary one, or if its successor was revoked.
		isIntended := p.IsExpired(now) && (p.IsTemporary() || newest[name].After(p.Issued))
		if p.IsDue(now) && !isIntended {
			ending = append(ending, p)
		}
	}
	return ending
}
