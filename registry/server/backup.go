package server

import (
	"net/http"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/backup"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/snapshot"
)

// backup sends a backup. A reader can tell from the data if it was cut short.
func (s *Server) backup(c *Control, w http.ResponseWriter, r *http.Request) error {
	keys := backup.Keys{GossipKey: c.GossipKey, KeyPrefix: c.KeyPrefix}
	for _, a := range []struct {
		*pki.Authority
		certificate, key *[]byte
	}{{c.Authority, &keys.CA, &keys.CAKey}, {c.PeerAuthority, &keys.PeerCA, &keys.PeerCAKey}} {
		key, err := a.KeyPEM()
		if err != nil {
			return err
		}
		*a.certificate, *a.key = a.CertificatePEM(), key
	}
	view, err := c.freshView(r.Context())
	if err != nil {
		return err
	}
	tell(r.Context(), "revision", view.Revision())
	w.Header().Set("Content-Type", "application/octet-stream")
	h := snapshot.Header{ID: s.Cluster, Taken: s.Now(), Revision: view.Revision(), Version: s.Version, AwayLimit: c.AwayLimit}
	if err := backup.Write(w, keys, h, view.Range(registry.Everything())); err != nil {
		s.Log.Warn("backup not sent", "error", err)
	}
	return nil
}
