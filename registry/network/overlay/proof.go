package overlay

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit"
)

// SubnetKey signs the machine subnets that machines are given, so that a restored registry can tell a machine subnet
// that is newer than its backup from one that a machine has made up. The empty key proves nothing.
type SubnetKey []byte

// SubnetKeyOf returns the key that all control machines share; it is empty without an authority.
func SubnetKeyOf(cluster *pki.Authority) (SubnetKey, error) {
	if cluster == nil {
		return nil, nil
	}
	return cluster.Derive("slices of overlay networks", sha256.Size)
}

// Proof returns [View.Proof] for a machine's slice.
func (k SubnetKey) Proof(n unit.Network, m registry.MachineID, slice string) string {
	if len(k) == 0 {
		return ""
	}
	mac := hmac.New(sha256.New, k)
	fmt.Fprintf(mac, "%q %q %q", n, m, slice)
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}

// Proves says whether a machine was given the machine subnet that it reports.
func (k SubnetKey) Proves(m registry.MachineID, held *registry.HeldNetwork) bool {
	want := k.Proof(unit.Network(held.GetName()), m, held.GetMachineSubnet())
	return want != "" && hmac.Equal([]byte(want), []byte(held.GetProof()))
}
