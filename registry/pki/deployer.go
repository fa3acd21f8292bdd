package pki

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"
)

// A deployer's sets are the query of the identity's URI: clusterd://c1/deployer/ci?set=shop.
const setParameter = "set"

const (
	// SetsMax is how many sets one certificate may name.
	SetsMax = 64
	// setNameMax is the longest name of such a set, in bytes, as for clusterctl apply --set.
	setNameMax = 100
)

// CheckSets refuses a list of sets that can't be a deployer's.
func CheckSets(sets []string) error {
	switch {
	case len(sets) == 0:
		return errors.New("a deployer needs at least one application")
	case len(sets) > SetsMax:
		return fmt.Errorf("%d applications are given, and a certificate holds at most %d", len(sets), SetsMax)
	}
	for _, set := range sets {
		if set == "" || len(set) > setNameMax || strings.Trim(set, nameCharacters) != "" {
			return fmt.Errorf("%q is not a name for a deployer's application: want up to %d letters, digits, '.', '_' and '-'", set, setNameMax)
		}
	}
	return nil
}

// NewDeployerCertificate is NewCertificateUntil for a deployer with rights in these sets.
func (a *Authority) NewDeployerCertificate(cluster, name string, sets []string, now, end time.Time) (certPEM, keyPEM []byte, err error) {
	if err := CheckSets(sets); err != nil {
		return nil, nil, fmt.Errorf("issue certificate: %w", err)
	}
	query := url.Values{setParameter: slices.Compact(slices.Sorted(slices.Values(sets)))}
	return a.newCertificate(subject{id: Identity{Cluster: cluster, Role: Deployer, Name: name}, query: query}, now, end)
}

// SetsOf returns the sets that a deployer's certificate names, or nil for any other
// certificate. It does not verify the certificate.
func SetsOf(cert *x509.Certificate) []string {
	if id, err := IdentityOf(cert); err != nil || id.Role != Deployer {
		return nil
	}
	for _, u := range cert.URIs {
		if sets := u.Query()[setParameter]; u.Scheme == scheme && CheckSets(sets) == nil {
			return sets
		}
	}
	return nil
}
