package identity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

// daysMax is the largest value of --days. Everybody forgets about rights that last longer.
const daysMax = 3650

// ErrNotControl says that this machine lacks the key with which certificates are made.
var ErrNotControl = errors.New("this is not a control machine, or not yet; run the command on a control machine, see clusterctl list-machines")

// Operator is whom a certificate is for, and what it gives.
type Operator struct {
	Cluster, Name string
	Role          pki.Role
	Sets          []string // of a deployer
	Lifetime      time.Duration
	Replaces      bool // its files take the place of those of an earlier certificate
}

// Check refuses what can't be in a certificate, and names that are not good file names.
func (o Operator) Check() error {
	ok := func(c rune) bool {
		return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.ContainsRune("._@-", c)
	}
	days := int(o.Lifetime / (24 * time.Hour))
	switch {
	case o.Name == "" || len(o.Name) > 64 || o.Name[0] == '.' || o.Name[0] == '-' || strings.ContainsFunc(o.Name, func(c rune) bool { return !ok(c) }):
		return fmt.Errorf("%q is not a name for an operator; use up to 64 letters, digits and ._@-, such as ada", o.Name)
	case !o.Role.IsPerson():
		return fmt.Errorf("--role=%s is unknown; use viewer, operator, admin or deployer", o.Role)
	case o.Role != pki.Deployer && len(o.Sets) > 0:
		return fmt.Errorf("--set does not limit the role %s; add --role deployer", o.Role)
	case days < 1 || days > daysMax:
		return fmt.Errorf("--days=%d: a certificate is valid for 1 to %d days", days, daysMax)
	}
	if err := pki.CheckSets(o.Sets); err != nil && o.Role == pki.Deployer {
		return fmt.Errorf("--set: %w; for example: --role deployer --set shop", err)
	}
	return nil
}

// CheckGiven is [Operator.Check] before [History.Complete], when the role or the sets may be missing.
func (o Operator) CheckGiven() error {
	switch {
	case len(o.Sets) > 0:
		o.Role = cmp.Or(o.Role, pki.Deployer)
	case o.Role == "" || o.Role == pki.Deployer:
		o.Role = pki.Viewer
	}
	return o.Check()
}

func (o Operator) newCertificate(ca *pki.Authority, now time.Time) (cert, key []byte, err error) {
	if o.Role == pki.Deployer {
		return ca.NewDeployerCertificate(o.Cluster, o.Name, o.Sets, now, now.Add(o.Lifetime))
	}
	return ca.NewCertificateUntil(pki.Identity{Cluster: o.Cluster, Role: o.Role, Name: o.Name}, nil, now, now.Add(o.Lifetime))
}

// WriteOperator makes an operator's credentials with the authority in from, and returns
// the certificate in PEM.
func WriteOperator(from, to pki.Dir, o Operator, now time.Time) ([]byte, error) {
	ca, err := from.Authority()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNotControl
	}
	if err != nil {
		return nil, err
	}
	for _, file := range []string{o.Name + ".crt", o.Name + ".key", o.Name + "-ca.crt"} {
		if to.Has(file) && !o.Replaces {
			return nil, fmt.Errorf("%s: %w; run the command in another directory, or remove the file first", file, os.ErrExist)
		}
	}
	cert, key, err := o.newCertificate(ca, now)
	if err != nil {
		return nil, err
	}
	return cert, errors.Join(to.Write(o.Name+".key", key), to.Write(o.Name+".crt", cert), to.Write(o.Name+"-ca.crt", ca.CertificatePEM()))
}

// askLocal calls this machine's clusterd. That may not be running: an operator's certificate is
// valid without it.
func askLocal(ctx context.Context, socket string, do func(context.Context, *api.Client) error) error {
	client, err := api.Dial("unix://"+socket, nil)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return do(ctx, client)
}

// RegisterOperator adds a new certificate to the cluster's list of operators.
func RegisterOperator(ctx context.Context, socket string, cert []byte) error {
	return askLocal(ctx, socket, func(ctx context.Context, client *api.Client) error {
		return client.NoteOperator(ctx, api.OperatorMade{Certificate: cert})
	})
}

// Instructions says how to use the files that [WriteOperator] has written on the machine id.
func (o Operator) Instructions(id *Identity, apiPort int) string {
	apis := id.APIs
	if len(apis) == 0 { // before clusterd has run here
		apis = []string{id.HostPort(apiPort)}
	}
	return fmt.Sprintf(`%[1]s.crt, %[1]s.key and %[1]s-ca.crt written. Keep the key secret. Where they are used, in ~/.config/clusterctl/config:
  [Cluster]
  Endpoint=https://%[2]s
  Cert=/root/%[1]s.crt
  Key=/root/%[1]s.key
  CA=/root/%[1]s-ca.crt
`, o.Name, strings.Join(apis, ",https://"))
}
