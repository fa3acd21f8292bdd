package server

import (
	"crypto/x509"
	"errors"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/status/expiry"
)

// withRemedy replaces the error of an expired certificate by one that says how to get another.
func withRemedy(err error, cert *x509.Certificate, now time.Time) error {
	if p, isPerson := expiry.OfCertificate(cert); isPerson && p.IsExpired(now) {
		return errors.New(p.Message(now))
	}
	return err
}

// whyNoReadAccess explains why control machines refuse a call that this machine makes with its own certificate.
func (s *Server) whyNoReadAccess() error {
	cert := s.Credentials.Certificate()
	own := expiry.Machine{Expires: cert.NotAfter, IsWorker: pki.IsWorker(cert)}
	if own.IsExpired(s.Now()) {
		return misdirected(api.ExitRefused, "%s", own.OwnMessage(s.Now()))
	}
	return s.wantsOperator("this is not a control machine, so clusterctl needs an operator's certificate for that")
}

// expiredOperator explains why control machines refuse the operator's certificate of this machine; nil if
// it has not expired. The caller has not chosen that certificate, so the message names its files.
func (s *Server) expiredOperator(cert *x509.Certificate) error {
	p, isPerson := expiry.OfCertificate(cert)
	if !isPerson || !p.IsExpired(s.Now()) {
		return nil
	}
	return misdirected(api.ExitRefused, "%s; then put it at %s and %s", p.Message(s.Now()), s.Forward.Certificate, s.Forward.Key)
}
