package node

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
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

// keepCertificates renews this machine's certificates in time, until ctx ends. Those that use
// them take the new ones by themselves. It calls startOver when clusterd join has replaced an
// invalid certificate, and with it the addresses of the control machines.
func (d *daemon) keepCertificates(ctx context.Context, startOver func()) {
	var tried time.Time
	for pause := time.Duration(0); ; {
		if !pki.ValidAt(d.credentials.Certificate(), time.Now()) {
			if d.joinedAgain() {
				d.log.Info("this machine has a new certificate: clusterd starts over")
				startOver()
				return
			}
			pause = min(pause, retryInvalidMax)
		}
		if time.Since(tried) >= pause {
			err := d.renewCertificates(ctx, time.Now())
			if err != nil && ctx.Err() == nil {
				d.log.Warn("certificate not renewed; it is tried again", "valid until", d.credentials.Certificate().NotAfter, "error", err)
			}
			tried, pause = time.Now(), min(max(2*pause, retryMin), retryMax)
			if err == nil && !d.due(d.credentials.Certificate(), tried) {
				pause = 0
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(min(cmp.Or(pause, checkEach), checkEach)):
		}
	}
}

// due says whether one of this machine's certificates is to be renewed.
func (d *daemon) due(cert *x509.Certificate, now time.Time) bool {
	return pki.Due(cert, now) || !d.namesAddress(cert)
}

// namesAddress says that a certificate is good for this machine's address. Our own clients
// don't look at that; etcd, Prometheus and curl do.
func (d *daemon) namesAddress(cert *x509.Certificate) bool {
	return cert.VerifyHostname(d.id.Address) == nil
}

// renewCertificates renews those that are due or name another address, with the same
// keys: a control machine uses the authorities it holds, and other machines ask a control
// machine.
func (d *daemon) renewCertificates(ctx context.Context, now time.Time) error {
	control := d.credentials.Identity().Role == pki.Control && d.pki.Has(pki.CAKey)
	if cert := d.credentials.Certificate(); d.due(cert, now) {
		renew := d.askForRenewal
		switch {
		case control:
			renew = d.renewOwn
		case !pki.ValidAt(cert, now):
			renew = d.renewOutOfTime
		}
		if err := renew(ctx, now); err != nil {
			return err
		}
		d.log.Info("certificate renewed", "valid until", d.credentials.Certificate().NotAfter)
	}
	if control && d.pki.Has(pki.PeerCAKey) {
		return d.renewPeer(now)
	}
	return nil
}

// renewOwn issues this control machine's certificate again.
func (d *daemon) renewOwn(_ context.Context, now time.Time) error {
	authority, err := d.pki.Authority()
	if err != nil {
		return err
	}
	cert, err := d.issueAgain(authority, d.credentials.Certificate(), pki.MachineKey, now)
	if err != nil {
		return err
	}
	return d.useCertificate(authority.CertificatePEM(), cert)
}

// renewPeer issues the certificate of this machine's etcd member again when it is due, or
// names an address that this machine no longer has. etcd reads it at each connection.
func (d *daemon) renewPeer(now time.Time) error {
	cert, err := d.pki.Certificate(pki.PeerCertificate)
	if err != nil {
		return err
	}
	if !d.due(cert, now) {
		return nil
	}
	authority, err := d.pki.PeerAuthority()
	if err != nil {
		return err
	}
	cert.DNSNames = nil
	renewed, err := d.issueAgain(authority, cert, pki.PeerKey, now)
	if err != nil {
		return err
	}
	return d.pki.Write(pki.PeerCertificate, renewed)
}

func (d *daemon) issueAgain(authority *pki.Authority, old *x509.Certificate, keyFile string, now time.Time) ([]byte, error) {
	id, err := pki.IdentityOf(old)
	if err != nil {
		return nil, err
	}
	key, err := d.pki.Key(keyFile)
	if err != nil {
		return nil, err
	}
	cert, err := authority.Issue(key.Public(), id, append(slices.Clone(old.DNSNames), d.id.Address), now)
	if err != nil {
		return nil, err
	}
	return pki.EncodeCertificate(cert), nil
}

// askForRenewal gets this machine's certificate again from a control machine.
func (d *daemon) askForRenewal(ctx context.Context, _ time.Time) error {
	key, err := d.pki.Key(pki.MachineKey)
	if err != nil {
		return err
	}
	csr, err := pki.NewCSR(key)
	if err != nil {
		return err
	}
	client, err := d.controlClient()
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, controlAnswerMax)
	defer cancel()
	got, err := client.Renew(ctx, api.RenewRequest{CSR: csr})
	if err != nil {
		return err
	}
	return d.useCertificate(got.CA, got.Certificate)
}

// controlAnswerMax is how long a control machine's API may take to answer.
const controlAnswerMax = 10 * time.Second

// controlAPIs are the host:port of control machines' APIs, at least one.
func (d *daemon) controlAPIs() ([]string, error) {
	if apis := d.apis(); len(apis) > 0 {
		return apis, nil
	}
	if d.credentials.Identity().Role == pki.Control { // in the first seconds of a cluster it has not registered yet
		return []string{HostPort(d.id.Address, d.APIPort)}, nil
	}
	return nil, fmt.Errorf("%w: no control machine is known yet", registry.ErrNoAnswer)
}

// controlClient calls the API of whichever control machine answers.
func (d *daemon) controlClient() (*api.Client, error) {
	apis, err := d.controlAPIs()
	if err != nil {
		return nil, err
	}
	return api.Dial("https://"+strings.Join(apis, ",https://"), d.credentials.ClientTLS(pki.Control))
}

// useCertificate keeps a new certificate for this machine's key, if it is fit
// for use, and uses it.
func (d *daemon) useCertificate(ca, cert []byte) error {
	keyPEM, err := d.pki.Read(pki.MachineKey)
	if err != nil {
		return err
	}
	fresh, err := pki.NewCredentials(ca, cert, keyPEM)
	if err != nil {
		return err
	}
	if was, is := d.credentials.Identity(), fresh.Identity(); was != is {
		return fmt.Errorf("renew certificate: the new one is of %s, not %s", is, was)
	}
	if err := d.pki.Write(pki.MachineCertificate, cert); err != nil {
		return err
	}
	return d.credentials.Replace(ca, cert, keyPEM)
}

// fetchControlCredentials asks a control machine for the authorities' keys and
// keeps them. The machine's own certificate becomes one for role control.
func (d *daemon) fetchControlCredentials(ctx context.Context) error {
	keyPEM, err := d.pki.Read(pki.MachineKey)
	if err != nil {
		return err
	}
	key, err := pki.ParseKey(keyPEM)
	if err != nil {
		return err
	}
	csr, err := pki.NewCSR(key)
	if err != nil {
		return err
	}
	client, err := d.controlClient()
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	got, err := client.ControlCredentials(ctx, api.ControlRequest{CSR: csr})
	if err != nil {
		return err
	}
	ca, err := pki.ParseAuthority(got.CA, got.CAKey)
	if err != nil {
		return err
	}
	peerCA, err := pki.ParseAuthority(got.PeerCA, got.PeerCAKey)
	if err != nil {
		return err
	}
	peerCert, peerKey, err := peerCA.NewCertificate(d.controlIdentity(), []string{d.id.Address}, time.Now())
	if err != nil {
		return err
	}
	err = errors.Join(d.pki.WriteAuthority(ca), d.pki.WritePeerAuthority(peerCA),
		d.pki.Write(pki.PeerKey, peerKey), d.pki.Write(pki.PeerCertificate, peerCert),
		d.pki.Write(pki.MachineCertificate, got.Certificate))
	if err != nil {
		return err
	}
	return d.credentials.Replace(got.CA, got.Certificate, keyPEM)
}

// stepDown gives up what only a control machine may have, on a machine that is no longer
// one: the authorities' keys, and a certificate that others would accept as a gate's.
func (d *daemon) stepDown(now time.Time) error {
	if !d.pki.Has(pki.PeerKey) || d.id.Bootstrap {
		return nil
	}
	if old := d.credentials.Certificate(); d.credentials.Identity().Role == pki.Control && d.pki.Has(pki.CAKey) {
		authority, err := d.pki.Authority()
		if err != nil {
			return err
		}
		keyPEM, err := d.pki.Read(pki.MachineKey)
		if err != nil {
			return err
		}
		id := d.credentials.Identity()
		id.Role = pki.Machine
		cert, err := authority.IssueUntil(old.PublicKey, id, append(slices.Clone(old.DNSNames), d.id.Address), now, old.NotAfter)
		if err != nil {
			return err
		}
		certPEM := pki.EncodeCertificate(cert)
		if err := d.pki.Write(pki.MachineCertificate, certPEM); err != nil {
			return err
		}
		if err := d.credentials.Replace(authority.CertificatePEM(), certPEM, keyPEM); err != nil {
			return err
		}
	}
	d.dropControlKeys()
	return nil
}

func (d *daemon) controlIdentity() pki.Identity {
	return pki.Identity{Cluster: d.id.Cluster, Role: pki.Control, Name: string(d.id.Machine)}
}
