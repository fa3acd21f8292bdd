package enroll

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/contexts"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

// Later commands can't answer sudo's question, so a user whose sudo asks for a password gets a certificate.
// It is made only on a named machine that has the cluster's keys. The user has just become root there, so
// the certificate gives no right that the user lacked.

// certificateScript prints a new certificate, its key and the CA, or nothing on a machine without the
// cluster's keys. The directory is in memory, so the key is gone after a power cut, too.
const certificateScript = `[ -e /var/lib/clusterd/pki/` + pki.CAKey + ` ] || exit 0
dir=$(mktemp -d /run/clusterd-operator.XXXXXX); trap 'rm -rf "$dir"' EXIT; cd "$dir"
clusterd operator "$name" --role admin >/dev/null
for file in "$name.crt" "$name.key" "$name-ca.crt"; do base64 -w 0 "./$file"; echo; done`

// chooseIssuers returns the machines that are asked for the certificate, in order; none if it is not needed.
func (p *Plan) chooseIssuers() []*change {
	serving := p.where(func(c *change) bool { // no client asks a worker for the API
		record, _ := p.recordOf(c.Machine)
		isWorker := record.Choice == api.Worker || c.enters && p.Worker
		return c.TakesCertificate && !isWorker
	})
	if p.Operator == "" || len(serving) == 0 {
		return nil
	}
	if control := p.where(p.hasKeys); len(control) > 0 {
		return control[:1]
	}
	return slices.DeleteFunc(serving, func(c *change) bool { return !c.enters && !c.unfinished })
}

// hasKeys reports whether a machine is sure to have the cluster's keys once it runs.
func (p *Plan) hasKeys(c *change) bool { return c.Machine == p.founder || c.control && !c.enters }

func (p *Plan) certificateStep(c *change) step {
	text := fmt.Sprintf("make the admin certificate %s for this computer, since sudo asks for a password", p.Operator)
	if !p.hasKeys(c) {
		text += "; only if this becomes a control machine"
	}
	return step{text: text, run: func(ctx context.Context) error {
		out, err := c.Shell.Run(ctx, "name="+sshhost.Quote(p.Operator)+"\n"+certificateScript, nil)
		if err != nil || out == "" && !p.hasKeys(c) {
			return err
		}
		p.credentials, err = parseCredentials(out)
		return err
	}}
}

func parseCredentials(out string) (*contexts.Credentials, error) {
	var files [][]byte
	for line := range strings.FieldsSeq(out) {
		file, err := base64.StdEncoding.DecodeString(line)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	if len(files) != 3 {
		return nil, errors.New("the machine has made none; name another control machine")
	}
	return &contexts.Credentials{Cert: files[0], Key: files[1], CA: files[2]}, nil
}

// connect makes the certificate, if that is still to be done, and gives the client its cluster.
func (p *Plan) connect(ctx context.Context, cluster Cluster, progress Progress, members []*Machine) error {
	if p.credentials != nil {
		return cluster.Connect(ctx, p.cluster, members, nil)
	}
	for _, c := range p.issuers {
		if err := runSteps(ctx, progress, c.Machine, []step{p.certificateStep(c)}); err != nil {
			return err
		}
		if p.credentials != nil {
			break
		}
	}
	return cluster.Connect(ctx, p.cluster, members, p.credentials)
}
