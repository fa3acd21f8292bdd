package certificates

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// chainMax is how many certificates a bundle may have.
const chainMax = 10

// bundle is a certificate with its chain and its key.
type bundle struct {
	leaf *x509.Certificate
	pem  []byte // the chain from the leaf upwards, and the key; nothing else
}

// parseBundle reads certificates and a key in any order. Its errors quote nothing of the text.
func parseBundle(text []byte) (bundle, error) {
	if len(text) > ingress.CertificateSizeMax {
		return bundle{}, fmt.Errorf("it has %d bytes, and may have %d", len(text), ingress.CertificateSizeMax)
	}
	// A file may begin with a byte order mark, or be appended to one that lacks its last newline.
	text = bytes.ReplaceAll(text, []byte("-----BEGIN "), []byte("\n-----BEGIN "))
	var certs []*x509.Certificate
	var keys [][]byte
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		switch {
		case block.Type == "CERTIFICATE":
			cert, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return bundle{}, fmt.Errorf("its certificate number %d is damaged", len(certs)+1)
			}
			certs = append(certs, cert)
		case block.Type == "ENCRYPTED PRIVATE KEY", strings.Contains(block.Headers["Proc-Type"], "ENCRYPTED"):
			return bundle{}, errors.New("its key has a passphrase, which openssl pkey removes")
		case strings.HasSuffix(block.Type, "PRIVATE KEY"):
			keys = append(keys, pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: block.Bytes}))
		}
	}
	if bytes.Count(text, []byte("-----BEGIN CERTIFICATE-----")) > len(certs) { // pem skips it, which would leave a gap in the chain
		return bundle{}, errors.New("one of its certificates is cut short, or is not valid PEM")
	}
	if len(certs) == 0 || len(certs) > chainMax || len(keys) != 1 {
		return bundle{}, fmt.Errorf("it has %d certificates and %d private keys in PEM, and needs 1 to %d certificates and one key", len(certs), len(keys), chainMax)
	}
	for _, cert := range certs {
		if _, err := tls.X509KeyPair(pki.EncodeCertificate(cert), keys[0]); err == nil {
			return bundle{cert, append(pki.EncodeCertificate(chainOf(cert, certs)...), keys[0]...)}, nil
		}
	}
	return bundle{}, errors.New("its key belongs to none of its certificates")
}

// chainOf puts each certificate before that of its issuer. Those that are left over come last.
func chainOf(leaf *x509.Certificate, all []*x509.Certificate) (chain []*x509.Certificate) {
	rest := slices.Clone(all)
	for next := leaf; ; {
		chain, rest = append(chain, next), slices.DeleteFunc(rest, next.Equal)
		i := slices.IndexFunc(rest, func(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, next.RawIssuer) })
		if i < 0 {
			return append(chain, rest...)
		}
		next = rest[i]
	}
}

// checkHost says why the certificate is not one for a host.
func (b bundle) checkHost(host route.Host) error {
	if slices.ContainsFunc(b.leaf.DNSNames, func(name string) bool {
		return strings.EqualFold(name, string(host)) || strings.EqualFold(name, string(host.Wildcard()))
	}) {
		return nil
	}
	if len(b.leaf.DNSNames) == 0 {
		return fmt.Errorf("its certificate lacks the subjectAltName %s, and clients ignore the common name", host)
	}
	return fmt.Errorf("its certificate is for %q, and not for %s", b.leaf.DNSNames[:min(len(b.leaf.DNSNames), 3)], host)
}

// checkTime says why the certificate is not valid now.
func (b bundle) checkTime(now time.Time) error {
	switch {
	case now.After(b.leaf.NotAfter):
		return fmt.Errorf("its certificate expired at %s", stamp(b.leaf.NotAfter))
	case now.Before(b.leaf.NotBefore):
		return fmt.Errorf("its certificate is not valid before %s", stamp(b.leaf.NotBefore))
	}
	return nil
}

func (b bundle) issuer() string {
	return oneLine(cmp.Or(b.leaf.Issuer.CommonName, b.leaf.Issuer.String()), 100)
}

func stamp(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

// oneLine makes a text from outside fit for a terminal.
func oneLine(text string, runesMax int) string {
	runes := []rune(strings.Join(strings.FieldsFunc(text, func(c rune) bool { return c == ' ' || !unicode.IsPrint(c) }), " "))
	return string(runes[:min(len(runes), runesMax)])
}
