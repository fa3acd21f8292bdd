package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

// OutOfTime returns this machine's identity if it belongs to the token's cluster, and its
// certificate has expired or is not yet valid. Otherwise it returns nil.
func OutOfTime(dataDir string, token pki.Token, now time.Time) *Identity {
	id, err := ReadIdentity(dataDir)
	if err != nil || isCopy(dataDir) {
		return nil
	}
	own, err := PkiDir(dataDir).Machine()
	if err != nil || pki.Pin(own.Authority()) != token.Pin || pki.ValidAt(own.Certificate(), now) {
		return nil
	}
	return id
}

// RenewWithToken gets such a machine a new certificate for the key that it has. Its identity,
// units and volumes stay.
func RenewWithToken(ctx context.Context, dataDir string, id *Identity, token pki.Token) (api.Joined, error) {
	dir := PkiDir(dataDir)
	if dir.Has(pki.CAKey) {
		return api.Joined{}, errors.New("this control machine needs no token, as it renews its certificate by itself; check its clock, then: systemctl restart clusterd")
	}
	joined, err := askAgain(ctx, dir, id, token)
	if answer := new(api.Problem); errors.As(err, &answer) && answer.Status == http.StatusConflict && isIDTaken(answer) {
		return joined, errors.New("this machine's certificate is out of date, and the control machine's clusterd is too old to renew it with a token; upgrade the control machines first: clusterctl help upgrade")
	}
	if err != nil {
		return joined, err
	}
	id.Gates, id.APIs, id.Gossip = joined.Gates, joined.APIs, joined.Gossip // they may have changed while it was off
	if err := WriteIdentity(dataDir, id); err != nil {
		return joined, err
	}
	return joined, dir.Write(pki.MachineCertificate, joined.Certificate) // last: a clusterd that runs starts over then
}

// isIDTaken recognises the answer of a released clusterd, which takes a renewal for the join of
// a second machine with the same id.
func isIDTaken(answer *api.Problem) bool {
	return strings.HasPrefix(answer.Message, "join: machine id ")
}

// askAgain asks for a new certificate with one that is not valid now. The token needs no
// secret unless the certificate has expired.
func askAgain(ctx context.Context, dir pki.Dir, id *Identity, token pki.Token) (api.Joined, error) {
	key, err := dir.Key(pki.MachineKey)
	if err != nil {
		return api.Joined{}, err
	}
	old, err := dir.Read(pki.MachineCertificate)
	if err != nil {
		return api.Joined{}, err
	}
	return askToJoin(ctx, token, key, api.JoinRequest{Machine: id.Machine, Hostname: Hostname(), Address: id.Address, Certificate: old}, time.Now())
}

// renewOutOfTime renews an ordinary machine's certificate that /renew would refuse.
func (d *daemon) renewOutOfTime(ctx context.Context, now time.Time) error {
	if end := d.credentials.Certificate().NotAfter; now.After(end) {
		return fmt.Errorf("it expired on %s; if the clock is right, %s", end.UTC().Format(time.DateOnly), pki.RenewWithToken)
	}
	apis, err := d.controlAPIs()
	if err != nil {
		return err
	}
	got, err := askAgain(ctx, d.pki, d.id, pki.Token{Endpoints: apis, Pin: pki.Pin(d.credentials.Authority())})
	if err != nil {
		return fmt.Errorf("it is not valid yet; check the clock, or %s: %w", pki.RenewWithToken, err)
	}
	return d.useCertificate(got.CA, got.Certificate)
}
