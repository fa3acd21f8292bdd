package config

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry/pki"
)

// TestEtcdAccess reads what an outside etcd asks for, and says what is wrong with it.
func TestEtcdAccess(t *testing.T) {
	dir := t.TempDir()
	write := func(name string, text []byte, mode os.FileMode) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, text, mode); err != nil {
			t.Fatal(err)
		}
		return path
	}
	now := time.Now()
	authority, err := pki.NewAuthority("theirs", "etcd", now)
	if err != nil {
		t.Fatal(err)
	}
	cert, key, err := authority.NewCertificate(pki.Identity{Cluster: "theirs", Role: pki.Peer, Name: "c"}, nil, now)
	if err != nil {
		t.Fatal(err)
	}
	good := Config{
		EtcdCA: write("ca", authority.CertificatePEM(), 0o644), EtcdCert: write("cert", cert, 0o644), EtcdKey: write("key", key, 0o600),
		EtcdUser: "clusterd", EtcdPassword: write("password", []byte("right\n"), 0o600),
	}
	access, err := good.EtcdAccess(now)
	if err != nil || access.User != "clusterd" || access.Password != "right" {
		t.Errorf("got %q, %q, %v", access.User, access.Password, err)
	}
	shows := func(what string, want []byte) {
		t.Helper()
		now, err := access.TLS.GetClientCertificate(nil)
		if err != nil || string(pki.EncodeCertificate(now.Leaf)) != string(want) {
			t.Errorf("%s: got another certificate, %v", what, err)
		}
	}
	shows("at first", cert)
	write("cert", []byte("half of"), 0o644)
	shows("while it is renewed", cert)
	newCert, newKey, err := authority.NewCertificate(pki.Identity{Cluster: "theirs", Role: pki.Peer, Name: "c"}, nil, now)
	if err != nil {
		t.Fatal(err)
	}
	write("cert", newCert, 0o644)
	write("key", newKey, 0o600)
	shows("renewed", newCert)
	for name, test := range map[string]struct {
		spoil func(*Config)
		now   time.Time
		want  string
	}{
		"no PEM":             {func(c *Config) { c.EtcdCA = c.EtcdPassword }, now, "holds-no-certificate-in-pem"},
		"not its key":        {func(c *Config) { c.EtcdKey = c.EtcdCA }, now, "read-and EtcdCert= EtcdKey="},
		"expired":            {func(*Config) {}, now.AddDate(20, 0, 0), "cert-expired"},
		"open to all":        {func(c *Config) { c.EtcdPassword = write("open", []byte("x"), 0o644) }, now, "mode-chmod 0644 0600"},
		"empty":              {func(c *Config) { c.EtcdPassword = write("empty", []byte("\n"), 0o600) }, now, "is-empty"},
		"password not there": {func(c *Config) { c.EtcdPassword = dir + "/no" }, now, "stat EtcdPasswordFile="},
	} {
		t.Run(name, func(t *testing.T) {
			c := good
			test.spoil(&c)
			if _, err := c.EtcdAccess(test.now); !golden.Matches(t, err, test.want) {
				t.Errorf("got %v, want %q in it", err, test.want)
			}
		})
	}
}
