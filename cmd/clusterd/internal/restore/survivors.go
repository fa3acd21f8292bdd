package restore

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/store/backup"
)

const (
	answerMax = 3 * time.Second
	askedMax  = 256
)

// survivors returns the host names of the backup's machines that still answer with a certificate
// of the cluster, by their present roles.
func survivors(ctx context.Context, saved backup.Cluster, own registry.MachineID) (map[pki.Role][]string, error) {
	ca, err := pki.ParseAuthority(saved.Keys.CA, saved.Keys.CAKey)
	if err != nil {
		return nil, err
	}
	cert, key, err := ca.NewCertificate(pki.Identity{Cluster: saved.ID, Role: pki.Control, Name: string(own)}, nil, time.Now())
	if err != nil {
		return nil, err
	}
	credentials, err := pki.NewCredentials(saved.Keys.CA, cert, key)
	if err != nil {
		return nil, err
	}
	dialer, found := tls.Dialer{Config: credentials.ClientTLS(pki.Machine, pki.Control)}, map[pki.Role][]string{}
	var mu sync.Mutex
	var asking errgroup.Group
	asking.SetLimit(askedMax)
	for _, m := range under[registry.Machine](saved, registry.MachinesPrefix) {
		asking.Go(func() error {
			limited, cancel := context.WithTimeout(ctx, answerMax)
			defer cancel()
			conn, err := dialer.DialContext(limited, "tcp", m.Api)
			var shown []*x509.Certificate
			switch refused, _ := errors.AsType[*tls.CertificateVerificationError](err); {
			case err == nil:
				defer conn.Close()
				shown = conn.(*tls.Conn).ConnectionState().PeerCertificates
			case errors.Is(err, pki.ErrReplaced): // the keys were replaced after the backup
				shown = refused.UnverifiedCertificates
			default:
				return ctx.Err()
			}
			peer, err := pki.IdentityOf(shown[0])
			mu.Lock()
			defer mu.Unlock()
			found[peer.Role] = append(found[peer.Role], m.Hostname)
			return err
		})
	}
	return found, asking.Wait()
}
