package identity

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// checkEach is how often this machine's certificates are looked at. It is short because a
	// clock that is set can put them out of date at any moment.
	checkEach = 5 * time.Second
	// retryMin and retryMax bound the pause before a certificate is asked for again. The first
	// tries often fail: a new address is only certified once the registry knows of it.
	retryMin, retryMax = time.Second, time.Hour
	// retryInvalidMax is the longest pause while the machine is cut off by its certificate.
	retryInvalidMax = time.Minute
)

// Certificates keeps a running machine's certificates valid, and exchanges them when the machine
// becomes a control machine or stops being one.
type Certificates struct {
	Self    *Store
	APIs    func() []string // host:port of the APIs of the control machines that are known
	APIPort int             // of this machine
	Log     *slog.Logger
	// KeepsCopy says whether this machine has a copy of the registry, and so needs the keys; nil: never.
	KeepsCopy func() bool

	writing sync.Mutex // keeps a renewal from overwriting a newer certificate, or other keys
}

// Run renews this machine's certificates in time, until ctx ends. Those that use
// them take the new ones by themselves. It calls startOver when clusterd join has replaced an
// invalid certificate, and with it the addresses of the control machines.
func (c *Certificates) Run(ctx context.Context, startOver func()) {
	var tried time.Time
	for pause := time.Duration(0); ; {
		if own := c.Self.Credentials; !pki.ValidAt(own.Certificate(), time.Now()) || own.IsOutdated() {
			if c.JoinedAgain() {
				c.Log.Info("this machine has a new certificate: clusterd restarts")
				startOver()
				return
			}
			pause = min(pause, retryInvalidMax)
		}
		if time.Since(tried) >= pause {
			err := c.renew(ctx, time.Now())
			if err != nil && ctx.Err() == nil {
				c.Log.Warn("certificate not renewed; retrying", "valid until", c.Self.Credentials.Certificate().NotAfter, "error", err)
			}
			tried, pause = time.Now(), backoff.Double(pause, retryMin, retryMax)
			if err == nil && !c.due(c.Self.Credentials.Certificate(), tried) {
				pause = 0
			}
		}
		if !backoff.Sleep(ctx, min(cmp.Or(pause, checkEach), checkEach)) {
			return
		}
	}
}

// due says whether one of this machine's certificates is to be renewed. Our own clients don't
// check that it names this machine's address; etcd, Prometheus and curl do.
func (c *Certificates) due(cert *x509.Certificate, now time.Time) bool {
	return pki.Due(cert, now) || cert.VerifyHostname(c.Self.Address) != nil
}

// renew renews those that are due or name another address, with the same
// keys: a machine that holds the authorities uses them, and other machines ask a control
// machine.
func (c *Certificates) renew(ctx context.Context, now time.Time) error {
	if cert := c.Self.Credentials.Certificate(); c.due(cert, now) {
		renew := c.askForRenewal
		switch {
		case c.Self.PKI.Has(pki.CAKey):
			renew = c.renewOwn
		case !pki.ValidAt(cert, now):
			renew = c.renewOutOfTime
		}
		if err := renew(ctx, now); err != nil {
			return err
		}
		c.Log.Info("certificate renewed", "valid until", c.Self.Credentials.Certificate().NotAfter)
	}
	if c.Self.PKI.Has(pki.PeerCAKey) && c.Self.PKI.Has(pki.PeerCertificate) {
		return c.RenewPeer(now)
	}
	return nil
}

// renewOwn issues this control machine's certificate again.
func (c *Certificates) renewOwn(_ context.Context, now time.Time) error {
	authority, err := c.Self.PKI.Authority()
	if err != nil {
		return err
	}
	cert, err := c.issueAgain(authority, c.Self.Credentials.Certificate(), pki.MachineKey, now)
	if err != nil {
		return err
	}
	return c.useCertificate(authority.CertificatePEM(), cert)
}

// RenewPeer issues the certificate of this machine's etcd member again when it is due, names an address
// that this machine no longer has, or is from another authority. etcd reads it at each connection.
func (c *Certificates) RenewPeer(now time.Time) error {
	c.writing.Lock()
	defer c.writing.Unlock()
	cert, err := c.Self.PKI.Certificate(pki.PeerCertificate)
	if err != nil {
		return err
	}
	authority, err := c.Self.PKI.PeerAuthority()
	if err != nil {
		return err
	}
	if !c.due(cert, now) && cert.CheckSignatureFrom(authority.Certificate) == nil {
		return nil
	}
	cert.DNSNames = nil
	renewed, err := c.issueAgain(authority, cert, pki.PeerKey, now)
	if err != nil {
		return err
	}
	return c.Self.PKI.Write(pki.PeerCertificate, renewed)
}

func (c *Certificates) issueAgain(authority *pki.Authority, old *x509.Certificate, keyFile string, now time.Time) ([]byte, error) {
	id, err := pki.IdentityOf(old)
	if err != nil {
		return nil, err
	}
	key, err := c.Self.PKI.Key(keyFile)
	if err != nil {
		return nil, err
	}
	cert, err := authority.Issue(key.Public(), id, append(slices.Clone(old.DNSNames), c.Self.Address), now)
	if err != nil {
		return nil, err
	}
	return pki.EncodeCertificate(cert), nil
}

// askForRenewal gets this machine's certificate again from a control machine.
func (c *Certificates) askForRenewal(ctx context.Context, _ time.Time) error {
	csr, err := c.SigningRequest()
	if err != nil {
		return err
	}
	got, err := CallControl(ctx, c, rpc.Of(api.RenewCall), api.RenewRequest{CSR: csr})
	if err != nil {
		return err
	}
	return c.useCertificate(got.CA, got.Certificate)
}

// controlAnswerMax is how long a control machine's API may take to answer.
const controlAnswerMax = 10 * time.Second

// ControlAPIs are the host:port of control machines' APIs, at least one.
func (c *Certificates) ControlAPIs() ([]string, error) {
	if apis := c.APIs(); len(apis) > 0 {
		return apis, nil
	}
	if c.Self.Credentials.Identity().Role == pki.Control { // in the first seconds of a cluster it has not registered yet
		return []string{c.Self.HostPort(c.APIPort)}, nil
	}
	return nil, fmt.Errorf("%w: no control machine is known yet", registry.ErrNoAnswer)
}

// DialAnyControl returns a client of one control machine, chosen at random. The caller closes it.
func (c *Certificates) DialAnyControl() (*api.Client, error) {
	apis, err := c.ControlAPIs()
	if err != nil {
		return nil, err
	}
	return api.Dial("https://"+apis[rand.IntN(len(apis))], c.Self.Credentials.ClientTLS(pki.Control))
}

// CallControl makes one call to the API of whichever control machine answers.
func CallControl[In, Out any](ctx context.Context, c *Certificates, call rpc.Call[In, Out],
	in In) (out Out, err error) {
	apis, err := c.ControlAPIs()
	if err != nil {
		return out, err
	}
	client, err := api.Dial("https://"+strings.Join(apis, ",https://"), c.Self.Credentials.ClientTLS(pki.Control))
	if err != nil {
		return out, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, controlAnswerMax)
	defer cancel()
	return rpc.Do(ctx, client, call, in)
}

// SigningRequest asks for a certificate for this machine's key.
func (c *Certificates) SigningRequest() ([]byte, error) {
	key, err := c.Self.PKI.Key(pki.MachineKey)
	if err != nil {
		return nil, err
	}
	return pki.NewCSR(key)
}

// useCertificate keeps a new certificate for this machine's key, if it is fit
// for use, and uses it.
func (c *Certificates) useCertificate(ca, cert []byte) error {
	keyPEM, err := c.Self.PKI.Read(pki.MachineKey)
	if err != nil {
		return err
	}
	fresh, err := pki.NewCredentials(ca, cert, keyPEM)
	if err != nil {
		return err
	}
	if was, is := c.Self.Credentials.Identity(), fresh.Identity(); was != is {
		return fmt.Errorf("renew certificate: the new certificate is for %s, not %s", is, was)
	}
	return c.install(ca, cert)
}

// install writes a certificate for this machine's key, and uses it from the next connection on.
func (c *Certificates) install(ca, cert []byte) error {
	c.writing.Lock()
	defer c.writing.Unlock()
	if err := c.checkActive(ca); err != nil {
		return err
	}
	if err := c.Self.PKI.Write(pki.MachineCertificate, cert); err != nil {
		return err
	}
	return c.Self.PKI.Reload(c.Self.Credentials)
}

// Promote asks a control machine for the authorities' keys and
// keeps them. The machine's own certificate becomes one for role control.
func (c *Certificates) Promote(ctx context.Context) error {
	got, err := c.fetchKeys(ctx)
	if err != nil {
		return err
	}
	return c.install(got.CA, got.Certificate)
}

// FetchKeys is Promote for a machine that keeps a copy of the registry: its own certificate stays.
func (c *Certificates) FetchKeys(ctx context.Context) error {
	if _, err := c.fetchKeys(ctx); err != nil {
		return err
	}
	return c.PreparePeer(time.Now())
}

func (c *Certificates) fetchKeys(ctx context.Context) (got api.ControlCredentials, err error) {
	csr, err := c.SigningRequest()
	if err != nil {
		return got, err
	}
	got, err = CallControl(ctx, c, calls.ControlCredentialsCall, api.ControlRequest{CSR: csr})
	if err != nil {
		return got, err
	}
	ca, err := pki.ParseAuthority(got.CA, got.CAKey)
	if err != nil {
		return got, err
	}
	peerCA, err := pki.ParseAuthority(got.PeerCA, got.PeerCAKey)
	if err != nil {
		return got, err
	}
	peerCert, peerKey, err := peerCA.NewCertificate(c.Self.controlIdentity(), []string{c.Self.Address}, time.Now())
	if err != nil {
		return got, err
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	if err := c.checkActive(got.CA); err != nil {
		return got, err
	}
	return got, errors.Join(c.Self.PKI.WriteAuthority(ca), c.Self.PKI.WritePeerAuthority(peerCA),
		c.Self.PKI.Write(pki.PeerKey, peerKey), c.Self.PKI.Write(pki.PeerCertificate, peerCert))
}

// CertifyAsControl gives a machine that has the authorities' keys a certificate for role control.
func (s *Store) CertifyAsControl(now time.Time) error {
	authority, err := s.PKI.Authority()
	if err != nil {
		return err
	}
	old := s.Credentials.Certificate()
	cert, err := authority.Issue(old.PublicKey, s.controlIdentity(), append(slices.Clone(old.DNSNames), s.Address), now)
	if err != nil {
		return err
	}
	return s.PKI.Write(pki.MachineCertificate, pki.EncodeCertificate(cert))
}

// Demote gives up what only a control machine may have, on a machine that is no longer
// one: the authorities' keys, and a certificate that others would accept as a gate's.
func (c *Certificates) Demote(now time.Time) error {
	if !c.Self.PKI.Has(pki.PeerKey) || c.Self.Bootstrap {
		return nil
	}
	if old := c.Self.Credentials.Certificate(); c.Self.Credentials.Identity().Role == pki.Control && c.Self.PKI.Has(pki.CAKey) {
		authority, err := c.Self.PKI.Authority()
		if err != nil {
			return err
		}
		id := c.Self.Credentials.Identity()
		id.Role = pki.Machine
		cert, err := authority.IssueUntil(old.PublicKey, id, append(slices.Clone(old.DNSNames), c.Self.Address), now, old.NotAfter)
		if err != nil {
			return err
		}
		if err := c.install(authority.CertificatePEM(), pki.EncodeCertificate(cert)); err != nil {
			return err
		}
	}
	if c.KeepsCopy == nil || !c.KeepsCopy() {
		c.DropControlKeys()
	}
	return nil
}

// controlIdentity is what this machine's certificates say while it is a control machine.
func (id *Identity) controlIdentity() pki.Identity {
	return pki.Identity{Cluster: id.Cluster, Role: pki.Control, Name: string(id.Machine)}
}

// renewOutOfTime renews an ordinary machine's certificate that /renew would refuse.
func (c *Certificates) renewOutOfTime(ctx context.Context, now time.Time) error {
	if end := c.Self.Credentials.Certificate().NotAfter; now.After(end) {
		return fmt.Errorf("it expired on %s; if the clock is right, %s", end.UTC().Format(time.DateOnly), pki.RenewWithToken(c.Self.IsWorker()))
	}
	apis, err := c.ControlAPIs()
	if err != nil {
		return err
	}
	got, err := askAgain(ctx, c.Self.PKI, c.Self.Identity, pki.Token{Endpoints: apis, Pin: pki.Pin(c.Self.Credentials.Authority())})
	if err != nil {
		return fmt.Errorf("it is not valid yet; check the clock, or %s: %w", pki.RenewWithToken(c.Self.IsWorker()), err)
	}
	return c.useCertificate(got.CA, got.Certificate)
}

// AwaitJoin returns once clusterd join has given this machine another certificate.
func (c *Certificates) AwaitJoin(ctx context.Context) {
	for backoff.Sleep(ctx, time.Second) {
		if c.JoinedAgain() {
			c.Log.Info("this machine has joined again: clusterd restarts")
			return
		}
	}
}

// DropControlKeys deletes what only a control machine needs: with it anybody could make
// certificates for the cluster.
func (c *Certificates) DropControlKeys() {
	c.writing.Lock()
	defer c.writing.Unlock()
	if err := c.Self.PKI.DropOtherKeys(); err != nil {
		c.Log.Warn("keys of a rotation not deleted", "error", err)
	}
	for _, key := range []string{pki.CAKey, pki.PeerCAKey, pki.PeerKey} {
		if err := c.Self.PKI.Remove(key); err != nil {
			c.Log.Warn("key of the former cluster not deleted", "error", err)
		}
	}
}

// JoinedAgain says whether this machine has a different certificate from the one
// that is refused. It may have got it before clusterd began to stay out.
func (c *Certificates) JoinedAgain() bool {
	c.writing.Lock() // or a rotation would look like a join
	defer c.writing.Unlock()
	now, err := c.Self.PKI.Machine()
	if err != nil || now.Certificate().Equal(c.Self.Credentials.Certificate()) {
		return false
	}
	_, err = Read(c.Self.DataDir) // which is written last
	return err == nil
}
