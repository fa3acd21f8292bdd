package certs

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/caddyserver/certmagic"
	"github.com/mholt/acmez/v3/acme"
	"go.uber.org/zap"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// The fixes for a challenge that has failed.
const (
	portsAdvice  = "all addresses of the name must lead to port 80 or 443 of an ingress machine, or to a CDN that is named with --trusted-proxy"
	recordAdvice = "the name servers that it asks must have the records of the provider in --acme-dns"
)

// issuer is certmagic, set up for one ACME server. This file is the only one that configures it.
// certmagic fills every empty setting with a default, and these name public authorities.
type issuer struct {
	settings   ingress.ACME
	acme       *certmagic.ACMEIssuer
	challenges *challengeLog
	advice     string  // for a failed challenge
	byDNS      *issuer // the same for DNS-01, which certmagic uses alone or not at all
}

// newIssuer returns nil if the settings name no server.
func newIssuer(m *Manager, settings ingress.ACME) *issuer {
	if settings.Directory == "" {
		return nil
	}
	challenges := &challengeLog{failed: map[route.Host][]string{}}
	template := certmagic.ACMEIssuer{
		CA: settings.Directory, Agreed: true, Logger: challenges.logger(),
		// certmagic asks on the terminal if the address is empty, but trims it afterwards.
		Email: cmp.Or(settings.Email, " "),
		// certmagic tries to listen for challenges, and leaves them to us when it finds the ports served.
		ListenHost:     "127.0.0.1",
		AltHTTPPort:    cmp.Or(m.config.HTTPPort, ingress.HTTPPort),
		AltTLSALPNPort: cmp.Or(m.config.HTTPSPort, ingress.HTTPSPort),
	}
	if settings.Roots != "" {
		template.TrustedRoots = x509.NewCertPool()
		template.TrustedRoots.AppendCertsFromPEM([]byte(settings.Roots))
	}
	build := func(advice string) *issuer {
		i := &issuer{settings: settings, challenges: challenges, advice: advice}
		i.acme = certmagic.NewACMEIssuer(&certmagic.Config{Storage: &sharedStorage{m: m}, Logger: zap.NewNop()}, template)
		i.acme.TestCA = ""
		return i
	}
	i := build(portsAdvice)
	template.DNS01Solver = orderSolver{}
	i.byDNS = build(recordAdvice)
	return i
}

// obtain makes one attempt to get a certificate. replaces may be nil.
func (i *issuer) obtain(ctx context.Context, name route.Host, replaces *x509.Certificate) ingress.Outcome {
	files := map[string][]byte{}
	var config *certmagic.Config
	cache := certmagic.NewCache(certmagic.CacheOptions{Logger: zap.NewNop(), // it stays empty
		GetConfigForCert: func(certmagic.Certificate) (*certmagic.Config, error) { return config, nil }})
	defer cache.Stop()
	config = certmagic.New(cache, certmagic.Config{Issuers: []certmagic.Issuer{i.acme}, Storage: orderStorage{files: files}, Logger: zap.NewNop(),
		DisableStorageCheck: true, OCSP: certmagic.OCSPConfig{DisableStapling: true}})
	keys, server, host := certmagic.StorageKeys, i.acme.IssuerKey(), string(name)
	var err error
	if replaces == nil {
		err = config.ObtainCertSync(ctx, host)
	} else { // the order names the old certificate, which exempts it from rate limits
		files[keys.SiteCert(server, host)] = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: replaces.Raw})
		files[keys.SitePrivateKey(server, host)] = nil
		issued, _ := json.Marshal(acme.Certificate{CA: i.settings.Directory})
		files[keys.SiteMeta(server, host)], _ = json.Marshal(certmagic.CertificateResource{IssuerData: issued})
		err = config.RenewCertSync(ctx, host, true)
		if mayBeAboutReplacing(err) {
			return i.obtain(ctx, name, nil)
		}
	}
	challenges := i.challenges.remove(name)
	if err != nil {
		return i.failureOf(err, challenges, time.Now())
	}
	return ingress.Outcome{Directory: i.settings.Directory, PEM: fmt.Sprintf("%s\n%s", files[keys.SiteCert(server, host)], files[keys.SitePrivateKey(server, host)])}
}

// mayBeAboutReplacing reports whether a server may have refused an order only because it names
// the old certificate. Servers differ in how they say so: the certificate is another account's,
// is unknown after a reset, is replaced already, or the server does not know the field.
func mayBeAboutReplacing(err error) bool {
	problem, answered := errors.AsType[acme.Problem](err)
	_, challenged := problem.Resource.(acme.Authorization)
	return answered && !challenged && problem.Type != acme.ProblemTypeRateLimited
}

// failureOf words an order's error for an operator. challenges has the errors of those that failed.
func (i *issuer) failureOf(err error, challenges string, now time.Time) ingress.Outcome {
	o := ingress.Outcome{Directory: i.settings.Directory}
	problem, answered := errors.AsType[acme.Problem](err)
	if !answered {
		cause := err
		for inner := err; inner != nil; inner = errors.Unwrap(inner) {
			if _, isNetwork := inner.(interface{ Timeout() bool }); isNetwork {
				cause = inner
				break
			}
		}
		o.Problem = "the order did not finish: " + cause.Error()
		if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
			o.Problem += "; name the ACME server's root with clusterctl ingress enable --acme-root FILE"
		}
		return o
	}
	reason := cmp.Or(problem.Detail, problem.Type)
	if _, isOfChallenge := problem.Resource.(acme.Authorization); isOfChallenge {
		reason = cmp.Or(challenges, reason)
	} else if challenges != "" {
		reason += ", after " + challenges
	}
	o.Problem = "the ACME server refused: " + reason
	// An overloaded server may call that a rate limit, with status 503.
	o.Refused = problem.Status < http.StatusInternalServerError && problem.Type != acme.ProblemTypeServerInternal && problem.Type != acme.ProblemTypeBadNonce
	if !o.Refused {
		o.Problem = "the order did not finish: the ACME server has a fault: " + cmp.Or(problem.Detail, problem.Type)
		return o
	}
	switch problem.Type {
	case acme.ProblemTypeRateLimited:
		// certmagic drops the header Retry-After. Let's Encrypt also has the time in its text.
		const layout = "2006-01-02 15:04:05 MST"
		_, rest, _ := strings.Cut(problem.Detail, "retry after ")
		if o.NotBefore, err = time.Parse(layout, rest[:min(len(rest), len(layout))]); err != nil {
			o.NotBefore = now.Add(time.Hour)
		}
	case acme.ProblemTypeRejectedIdentifier:
		o.Problem += "; for a private name, add certificate=cluster to its Route="
	case acme.ProblemTypeConnection, acme.ProblemTypeDNS, acme.ProblemTypeUnauthorized, acme.ProblemTypeTLS, acme.ProblemTypeIncorrectResponse:
		o.Problem += "; " + i.advice
	}
	return o
}

// window asks when to renew a certificate, and returns how soon to ask again.
func (i *issuer) window(ctx context.Context, leaf *x509.Certificate) (ingress.Window, time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, callWait)
	defer cancel()
	info, err := i.acme.GetRenewalInfo(ctx, certmagic.Certificate{Certificate: tls.Certificate{Leaf: leaf}})
	again := windowTime
	if info.RetryAfter != nil {
		again = min(max(time.Until(*info.RetryAfter), windowTimeMin), windowTimeMax)
	}
	return ingress.Window{Expires: leaf.NotAfter, Start: info.SuggestedWindow.Start, End: info.SuggestedWindow.End}, again, err
}
