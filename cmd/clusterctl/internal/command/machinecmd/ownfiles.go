package machinecmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit/lib/smallfile"
)

// ownFiles are the credentials of the person who rotates the keys. They go through the same phases as a
// machine's, and are valid after each write, so the command can be interrupted at any point.
type ownFiles struct {
	*cli.Program
	ca, cert, key string
}

// openOwnFiles refuses files that can't be replaced: the rotation would wait for them in vain.
func openOwnFiles(p *cli.Program) (*ownFiles, error) {
	const instead = "run the command as root on a control machine, or over ssh"
	c, _, err := p.Context()
	if err != nil {
		return nil, err
	}
	if c.Cert == c.Key || c.CA == c.Key || c.CA == c.Cert {
		return nil, cli.UsageError("%s: your certificate, key and CA share a file, and it would be overwritten; %s", rotateVerb, instead)
	}
	for _, name := range []string{c.Cert, c.CA} {
		if err := checkReplaceable(name); err != nil {
			return nil, cli.UsageError("%s: %s can't be replaced: %v; %s", rotateVerb, name, err, instead)
		}
	}
	return &ownFiles{Program: p, ca: c.CA, cert: c.Cert, key: c.Key}, nil
}

func checkReplaceable(name string) error {
	if cli.IsSpecialFile(name) {
		return errors.New("it is no regular file")
	}
	target, err := filepath.EvalSymlinks(name)
	if err != nil {
		return err
	}
	trial, err := os.CreateTemp(filepath.Dir(target), ".clusterctl-*")
	if err != nil {
		return err
	}
	trial.Close()
	return os.Remove(trial.Name())
}

// ring reads the files. Its other set has only the authority.
func (o *ownFiles) ring() (ring pki.Ring, _ error) {
	own, err := pki.ReadCredentials(o.ca, o.cert, o.key)
	if err != nil {
		return ring, err
	}
	text, err := smallfile.ReadText(o.ca)
	if err != nil {
		return ring, err
	}
	trusted, err := pki.ParseCertificates(text)
	if err != nil {
		return ring, err
	}
	ring.Active.CA = pki.EncodeCertificate(own.Authority())
	ring.Active.Certificate = pki.EncodeCertificate(own.Certificate())
	for _, authority := range trusted {
		if !authority.Equal(own.Authority()) {
			ring.Other.CA = pki.EncodeCertificate(authority)
		}
	}
	return ring, nil
}

// follow reports the files, and changes them as the cluster orders.
func (o *ownFiles) follow(ctx context.Context, client *api.Client) (hasChanged bool, _ error) {
	ring, err := o.ring()
	if err != nil {
		return false, err
	}
	order, err := rpc.Do(ctx, client, accesscalls.RotationReportCall, accesscalls.RotationReport{InForce: ring.Holding()})
	if err != nil || order.Wait || order.IsMet(ring.Holding()) {
		return false, err
	}
	next := pki.Ring{Active: ring.Active}
	if order.Active != ring.Active.Pin() {
		next.Active, err = o.fetch(ctx, client, order.Active)
		if err != nil {
			return false, err
		}
	}
	var isHeld bool
	next.Other, isHeld = ring.Set(order.Other)
	if !isHeld && order.Other != "" {
		next.Other, err = o.fetch(ctx, client, order.Other)
		if err != nil {
			return false, err
		}
	}
	// The CA file has the certificate's authority already, since the phase before.
	if err := o.write(ctx, o.cert, next.Active.Certificate); err != nil {
		return false, err
	}
	return true, o.write(ctx, o.ca, next.TrustPEM())
}

func (o *ownFiles) fetch(ctx context.Context, client *api.Client, pin string) (set pki.KeySet, _ error) {
	text, err := smallfile.ReadText(o.key)
	if err != nil {
		return set, err
	}
	key, err := pki.ParseKey(text)
	if err != nil {
		return set, err
	}
	csr, err := pki.NewCSR(key)
	if err != nil {
		return set, err
	}
	return rpc.Do(ctx, client, accesscalls.FetchKeysCall, accesscalls.KeyRequest{Pin: pin, CSR: csr})
}

func (o *ownFiles) write(ctx context.Context, name string, text []byte) error {
	err := o.WriteFile(ctx, name, func(file *os.File) error {
		_, err := file.Write(text)
		return err
	})
	if err != nil {
		return fmt.Errorf("replace %s: %w", name, err)
	}
	return nil
}
