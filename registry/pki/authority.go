package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/url"
	"time"
)

const (
	// Validity is how long a certificate is good for.
	Validity = 365 * 24 * time.Hour
	// authorityValidity is how long an authority is valid.
	authorityValidity = 20 * 365 * 24 * time.Hour
	// backdate allows for clocks that are behind the issuer's.
	backdate = time.Hour
)

// Authority issues certificates. It is immutable.
type Authority struct {
	Certificate *x509.Certificate
	key         *ecdsa.PrivateKey
	// Other is the second authority during a rotation, whose sealed texts are still or already read; else nil.
	Other *Authority
}

// NewAuthority makes an authority with a new key, for the cluster and for what
// it is to vouch for, e.g. "cluster" or "etcd peers".
func NewAuthority(cluster, purpose string, now time.Time) (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make CA: %w", err)
	}
	return authorityWith(key, cluster, purpose, now)
}

// DeriveAuthority is NewAuthority with a key that follows from a's. If it is lost and derived
// again, clients that have its first certificate still trust it.
func (a *Authority) DeriveAuthority(cluster, purpose string, now time.Time) (*Authority, error) {
	raw, err := a.Derive("authority "+purpose+" of "+cluster, 32)
	if err != nil {
		return nil, err
	}
	raw[0] &= 0x7f // below the order of the curve
	key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), raw)
	if err != nil {
		return nil, fmt.Errorf("make CA: %w", err)
	}
	return authorityWith(key, cluster, purpose, now)
}

func authorityWith(key *ecdsa.PrivateKey, cluster, purpose string, now time.Time) (*Authority, error) {
	name := pkix.Name{Organization: []string{cluster}, CommonName: "clusterd " + purpose + " authority"}
	return selfSign(key, rootTemplate(name, now.Add(authorityValidity)))
}

func rootTemplate(name pkix.Name, end time.Time) *x509.Certificate {
	return &x509.Certificate{
		SerialNumber:          newSerial(),
		Subject:               name,
		NotBefore:             time.Unix(0, 0), // nothing renews it, so a clock that is ahead must not matter
		NotAfter:              end,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}
}

func selfSign(key *ecdsa.PrivateKey, template *x509.Certificate) (*Authority, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("make CA: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("make CA: %w", err)
	}
	return &Authority{Certificate: cert, key: key}, nil
}

// ParseAuthority reads an authority from PEM.
func ParseAuthority(certPEM, keyPEM []byte) (*Authority, error) {
	cert, err := ParseCertificate(certPEM)
	if err != nil {
		return nil, fmt.Errorf("read CA: %w", err)
	}
	key, err := ParseKey(keyPEM)
	if err != nil {
		return nil, fmt.Errorf("read CA: %w", err)
	}
	if !key.PublicKey.Equal(cert.PublicKey) {
		return nil, errors.New("read CA: certificate and key don't match")
	}
	return &Authority{Certificate: cert, key: key}, nil
}

// CertificatePEM and KeyPEM are what ParseAuthority reads.
func (a *Authority) CertificatePEM() []byte { return EncodeCertificate(a.Certificate) }

// KeyPEM is the authority's key.
func (a *Authority) KeyPEM() ([]byte, error) { return EncodeKey(a.key) }

// Derive returns a key of size bytes for a purpose. All who hold the authority get the
// same one, and nothing of the authority's own key can be learned from it.
func (a *Authority) Derive(purpose string, size int) ([]byte, error) {
	own, err := a.key.Bytes()
	if err != nil {
		return nil, fmt.Errorf("derive key for %s: %w", purpose, err)
	}
	return hkdf.Key(sha256.New, own, nil, purpose, size)
}

// Issue makes a certificate for a key. hosts are the IP addresses and names the
// owner serves at; our own clients don't look at them, etcd and people do.
func (a *Authority) Issue(key crypto.PublicKey, id Identity, hosts []string, now time.Time) (*x509.Certificate, error) {
	return a.IssueUntil(key, id, hosts, now, now.Add(Validity))
}

// IssueUntil is Issue with a given end instead of Validity. No certificate outlives the
// authority.
func (a *Authority) IssueUntil(key crypto.PublicKey, id Identity, hosts []string, now, end time.Time) (*x509.Certificate, error) {
	return a.issue(key, subject{id: id, hosts: hosts}, now, end)
}

// subject is what a certificate says about its owner.
type subject struct {
	id    Identity
	hosts []string
	query url.Values // of the identity's URI
}

func (a *Authority) issue(key crypto.PublicKey, s subject, now, end time.Time) (*x509.Certificate, error) {
	id := s.id
	if err := id.Check(); err != nil {
		return nil, fmt.Errorf("issue certificate: %w", err)
	}
	template := &x509.Certificate{
		SerialNumber:          newSerial(),
		Subject:               pkix.Name{Organization: []string{id.Cluster}, OrganizationalUnit: []string{string(id.Role)}, CommonName: id.Name},
		NotBefore:             now.Add(-backdate),
		NotAfter:              end,
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true,
	}
	template.URIs = append(template.URIs, id.uri())
	template.URIs[0].RawQuery = s.query.Encode()
	if !id.Role.IsPerson() {
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}
	for _, h := range s.hosts {
		if ip := net.ParseIP(h); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else if h != "" {
			template.DNSNames = append(template.DNSNames, h)
		}
	}
	if template.NotAfter.After(a.Certificate.NotAfter) {
		template.NotAfter = a.Certificate.NotAfter
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.Certificate, key, a.key)
	if err != nil {
		return nil, fmt.Errorf("issue certificate for %s: %w", id, err)
	}
	return x509.ParseCertificate(der)
}

// NewCertificate makes a new key and a certificate for it, both PEM.
func (a *Authority) NewCertificate(id Identity, hosts []string, now time.Time) (certPEM, keyPEM []byte, err error) {
	return a.NewCertificateUntil(id, hosts, now, now.Add(Validity))
}

// NewCertificateUntil is NewCertificate with a given end instead of Validity.
func (a *Authority) NewCertificateUntil(id Identity, hosts []string, now, end time.Time) (certPEM, keyPEM []byte, err error) {
	return a.newCertificate(subject{id: id, hosts: hosts}, now, end)
}

func (a *Authority) newCertificate(s subject, now, end time.Time) (certPEM, keyPEM []byte, err error) {
	key, err := NewKey()
	if err != nil {
		return nil, nil, err
	}
	cert, err := a.issue(key.Public(), s, now, end)
	if err != nil {
		return nil, nil, err
	}
	keyPEM, err = EncodeKey(key)
	return EncodeCertificate(cert), keyPEM, err
}

// NewSiteCertificate makes a key and a certificate for a web server. It carries no identity, so no
// part of the cluster accepts it.
func (a *Authority) NewSiteCertificate(host string, now, end time.Time) (certPEM, keyPEM []byte, err error) {
	key, err := NewKey()
	if err != nil {
		return nil, nil, err
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		SerialNumber: newSerial(), DNSNames: []string{host}, NotBefore: now.Add(-backdate), NotAfter: end,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}, BasicConstraintsValid: true,
	}, a.Certificate, key.Public(), a.key)
	if err != nil {
		return nil, nil, fmt.Errorf("issue certificate for %s: %w", host, err)
	}
	keyPEM, err = EncodeKey(key)
	return EncodeCertificate(&x509.Certificate{Raw: der}), keyPEM, err
}

// IssuedAt is when a certificate was made, to the second.
func IssuedAt(cert *x509.Certificate) time.Time { return cert.NotBefore.Add(backdate) }

// RenewAt is when a certificate is to be renewed: after two thirds of its life.
func RenewAt(cert *x509.Certificate) time.Time {
	return cert.NotBefore.Add(cert.NotAfter.Sub(cert.NotBefore) / 3 * 2)
}

// ValidAt says whether a certificate has begun, and has not expired.
func ValidAt(cert *x509.Certificate, now time.Time) bool {
	return !now.Before(cert.NotBefore) && !now.After(cert.NotAfter)
}

// Due says whether a certificate is to be renewed: it is past RenewAt, or it was issued by
// a clock that was ahead and is not valid yet.
func Due(cert *x509.Certificate, now time.Time) bool {
	return now.After(RenewAt(cert)) || !ValidAt(cert, now)
}

// RenewWithToken is the advice for an ordinary machine whose certificate has expired.
func RenewWithToken(worker bool) string {
	return "renew it with a token, which keeps the machine's units and volumes: " + TokenCommand(worker) + " on a control machine, then clusterd join TOKEN on this one"
}

// TokenCommand is the command that makes a join token.
func TokenCommand(worker bool) string {
	if worker {
		return "clusterctl token create --worker"
	}
	return "clusterctl token create"
}

// Pin is the SHA-256 of a certificate in hex, by which a join token names the
// cluster's authority.
func Pin(cert *x509.Certificate) string {
	sum := sha256.Sum256(cert.Raw)
	return hex.EncodeToString(sum[:])
}

// KeyPin is the SHA-256 of a certificate's public key in hex. A renewal doesn't change it.
func KeyPin(cert *x509.Certificate) string {
	sum := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	return hex.EncodeToString(sum[:])
}

// NewKey makes a key of the kind that these certificates use.
func NewKey() (*ecdsa.PrivateKey, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make key: %w", err)
	}
	return key, nil
}

// NewCSR asks for a certificate for key, in PEM. It names nobody: the issuer
// knows whom it talks to.
func NewCSR(key *ecdsa.PrivateKey) ([]byte, error) {
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return nil, fmt.Errorf("make certificate request: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}), nil
}

// ParseCSR returns the public key of a certificate request whose signature
// shows that the sender has the private one.
func ParseCSR(csrPEM []byte) (*ecdsa.PublicKey, error) {
	block, _ := pem.Decode(csrPEM)
	if block == nil || block.Type != "CERTIFICATE REQUEST" {
		return nil, errors.New("read certificate request: not in PEM form")
	}
	csr, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("read certificate request: %w", err)
	}
	if err := csr.CheckSignature(); err != nil {
		return nil, fmt.Errorf("read certificate request: %w", err)
	}
	key, ok := csr.PublicKey.(*ecdsa.PublicKey)
	if !ok || key.Curve != elliptic.P256() {
		return nil, errors.New("read certificate request: its key is not ECDSA over P-256")
	}
	return key, nil
}

// SelfSigned makes a certificate for key that nobody vouches for, with which a
// machine that wants to join shows the key it will use.
func SelfSigned(key *ecdsa.PrivateKey, now time.Time) (*x509.Certificate, error) {
	template := &x509.Certificate{
		SerialNumber: newSerial(),
		Subject:      pkix.Name{CommonName: "wants to join"},
		NotBefore:    now.Add(-backdate),
		NotAfter:     now.Add(24 * time.Hour),
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("make certificate: %w", err)
	}
	return x509.ParseCertificate(der)
}

// EncodeCertificate writes certificates as PEM.
func EncodeCertificate(certs ...*x509.Certificate) []byte {
	var out []byte
	for _, c := range certs {
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return out
}

// ParseCertificate reads the first certificate of a PEM text.
func ParseCertificate(certPEM []byte) (*x509.Certificate, error) {
	block, _ := pem.Decode(certPEM)
	if block == nil || block.Type != "CERTIFICATE" {
		return nil, errors.New("read certificate: not in PEM form")
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("read certificate: %w", err)
	}
	return cert, nil
}

// ParseCertificates reads all certificates of a PEM text, which must begin with one.
func ParseCertificates(text []byte) ([]*x509.Certificate, error) {
	first, err := ParseCertificate(text)
	if err != nil {
		return nil, err
	}
	all := []*x509.Certificate{first}
	for _, rest := pem.Decode(text); ; _, rest = pem.Decode(rest) {
		next, err := ParseCertificate(rest)
		if err != nil {
			return all, nil
		}
		all = append(all, next)
	}
}

// EncodeKey writes a private key as PEM.
func EncodeKey(key *ecdsa.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("write key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}

// ParseKey reads a private key from PEM.
func ParseKey(keyPEM []byte) (*ecdsa.PrivateKey, error) {
	block, _ := pem.Decode(keyPEM)
	if block == nil {
		return nil, errors.New("read key: not in PEM form")
	}
	if block.Type == "EC PRIVATE KEY" {
		return x509.ParseECPrivateKey(block.Bytes)
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("read key: %w", err)
	}
	ec, ok := key.(*ecdsa.PrivateKey)
	if !ok {
		return nil, errors.New("read key: not an ECDSA key")
	}
	return ec, nil
}

// NewGossipKey makes the 32 bytes that gossip is encrypted with.
func NewGossipKey() []byte {
	key := make([]byte, 32)
	rand.Read(key)
	return key
}

func newSerial() *big.Int {
	serial, _ := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127)) // rand.Reader never fails
	return serial
}
