package restore

import (
	"context"
	"crypto/tls"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/backup"
	"github.com/clusterd/clusterd/registry/pki"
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
			if err != nil {
				return ctx.Err()
			}
			defer conn.Close()
			peer, err := pki.IdentityOf(conn.(*tls.Conn).ConnectionState().PeerCertificates[0])
			mu.Lock()
			defer mu.Unlock()
			found[peer.Role] = append(found[peer.Role], m.Hostname)
			return err
		})
	}
	return found, asking.Wait()
}
