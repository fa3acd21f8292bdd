package contexts

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Credentials are a certificate, its key and the cluster's CA, in PEM.
type Credentials struct{ Cert, Key, CA []byte }

// credentialsPrefix begins the name of each directory with credentials, beside the contexts.
const credentialsPrefix = "certificate-"

// SaveCredentials writes files that only the user can read, and returns c with their names. Each set has
// a new directory, so that [Store.Save] changes a context to all three files at once.
func (s Store) SaveCredentials(c Context, credentials Credentials) (Context, error) {
	err := s.locked(func() error {
		config, err := filepath.Abs(s.config)
		if err != nil {
			return err
		}
		dir, err := os.MkdirTemp(config, credentialsPrefix)
		if err != nil {
			return err
		}
		c.Cert = filepath.Join(dir, "client.crt")
		c.Key = filepath.Join(dir, "client.key")
		c.CA = filepath.Join(dir, "ca.crt")
		return errors.Join(
			atomicfile.WriteSync(dir, c.Cert, credentials.Cert),
			atomicfile.WriteSync(dir, c.Key, credentials.Key),
			atomicfile.WriteSync(dir, c.CA, credentials.CA),
			atomicfile.SyncDir(config))
	})
	return c, err
}

// OwnsCredentials reports whether a context's files are from [Store.SaveCredentials], and not the user's.
func (s Store) OwnsCredentials(c Context) bool {
	config, err := filepath.Abs(s.config)
	parent, name := filepath.Split(filepath.Dir(c.Key))
	return err == nil && filepath.Clean(parent) == config && strings.HasPrefix(name, credentialsPrefix)
}

// dropUnusedCredentials deletes the saved credentials that a context had, unless any context may still use them.
func (s Store) dropUnusedCredentials(was Context) error {
	if !s.OwnsCredentials(was) {
		return nil
	}
	names, err := s.Names()
	if err != nil {
		return err
	}
	for _, name := range names {
		if c, err := s.Get(name); err != nil || c.Key == was.Key {
			return nil
		}
	}
	return os.RemoveAll(filepath.Dir(was.Key))
}
