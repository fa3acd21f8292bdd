package certificates

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/secret"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

const (
	authorityKey  = registry.SiteAuthorityKey
	accountPrefix = registry.ACMEAccountPrefix
	hostsPrefix   = registry.SiteHostsPrefix
	locksPrefix   = registry.OrderLocksPrefix
)

func recordsOf(host route.Host) string { return hostsPrefix + string(host) + "/" }

// hostKey has a record for each authority, so that going back to an earlier one costs no order.
func hostKey(host route.Host, directory string) string {
	if directory == "" {
		return recordsOf(host) + "cluster"
	}
	sum := sha256.Sum256([]byte(directory))
	return recordsOf(host) + hex.EncodeToString(sum[:8])
}

// hostOf returns the host that a record or a lock is about.
func hostOf(key string) (route.Host, bool) {
	rest, ok := strings.CutPrefix(key, hostsPrefix)
	if !ok {
		rest, ok = strings.CutPrefix(key, locksPrefix)
	}
	host, _, _ := strings.Cut(rest, "/")
	return route.Host(host), ok
}

// boxOf returns the box of the cluster's secrets. Values of this package are sealed under their
// key, which has a slash and so is no secret's name.
func boxOf(cluster *pki.Authority) (*secret.Box, error) {
	if cluster == nil {
		return nil, api.Conflict("this machine doesn't have the cluster's CA key, with which certificates are encrypted; ask another control machine")
	}
	return secret.BoxOf(cluster)
}

// sealOp stores a value as a registry.Sealed.
func sealOp(box *secret.Box, key string, value []byte) registry.Op {
	return registry.Op{Key: key, Value: registry.Encode(&registry.Sealed{Text: box.Seal(key, 0, value)})}
}

// unseal undoes sealOp. It returns nil if there is no record.
func unseal(view registry.View, box *secret.Box, key string) ([]byte, error) {
	rec, ok := view.Get(key)
	if !ok {
		return nil, nil
	}
	sealed, err := registry.Decode[registry.Sealed](rec)
	if err != nil {
		return nil, err
	}
	return box.Open(key, 0, sealed.Text)
}
