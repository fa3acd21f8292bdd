package pebble

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// Options say where Pebble runs, and what it issues.
type Options struct {
	Bin     string   // the directory of the programs
	Wrap    []string // a command that starts them, such as nsenter; nil: none
	Address string   // where they listen
	// Ports are free: for ACME, for DNS, and for the name server's management.
	Ports [3]int
	// RootsPort is where https://ADDRESS:PORT/roots/0 has the root of what it issues; 0: nowhere.
	RootsPort int
	// Target is where all names lead, and HTTPPort and TLSPort are where challenges are checked there.
	Target            string
	HTTPPort, TLSPort int
	Lifetime          time.Duration // of certificates
	// Resolver is asked in place of the name server, as HOST:PORT; empty: none.
	Resolver string
}

// Server is a running Pebble. It ends with the test.
type Server struct {
	Directory string // the URL
	RootFile  string // what its own certificate is checked with
	t         testing.TB
	dir       string
	process   *os.Process
}

// Start returns when Pebble listens.
func Start(t testing.TB, o Options) *Server {
	t.Helper()
	needs.Built(t, filepath.Join(o.Bin, "pebble"), "bin/pebble")
	needs.Built(t, filepath.Join(o.Bin, "pebble-challtestsrv"), "bin/pebble-challtestsrv")
	at := func(i int) string { return net.JoinHostPort(o.Address, strconv.Itoa(o.Ports[i])) }
	dir := t.TempDir()
	s := &Server{Directory: "https://" + at(0) + "/dir", RootFile: filepath.Join(dir, "root.pem"), t: t, dir: dir}
	s.writeCertificate(net.ParseIP(o.Address))
	roots := ""
	if o.RootsPort != 0 {
		roots = net.JoinHostPort(o.Address, strconv.Itoa(o.RootsPort))
	}
	s.write("config.json", fmt.Appendf(nil, `{"pebble": {"listenAddress": %q, "httpPort": %d, "tlsPort": %d, "certificate": "root.pem", "privateKey": "key.pem",
		"managementListenAddress": %q, "keyAlgorithm": "ecdsa", "profiles": {"default": {"validityPeriod": %d}}}}`, at(0), o.HTTPPort, o.TLSPort, roots, int(o.Lifetime.Seconds())))
	target := "-defaultIPv4=" + o.Target
	if strings.Contains(o.Target, ":") {
		target = "-defaultIPv6=" + o.Target
	}
	s.run(o, "pebble-challtestsrv", "-dnsserver", at(1), "-management", at(2), "-defaultIPv4=", "-defaultIPv6=", target,
		"-http01=", "-https01=", "-tlsalpn01=", "-doh=")
	s.process = s.run(o, "pebble", "-config", "config.json", "-dnsserver", cmp.Or(o.Resolver, at(1)))
	for end := time.Now().Add(time.Minute); s.Count("ACME directory available") == 0 || s.Count("Starting challenge servers") == 0; <-time.After(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("Pebble did not start")
		}
	}
	return s
}

func (s *Server) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *Server) write(name string, data []byte) {
	s.check(os.WriteFile(filepath.Join(s.dir, name), data, 0o600))
}

func (s *Server) writeCertificate(address net.IP) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	s.check(err)
	template := &x509.Certificate{IPAddresses: []net.IP{address}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour)}
	template.Subject.CommonName = "pebble" // curl refuses a certificate whose issuer has no name
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	s.check(err)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	s.check(err)
	s.write("root.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}))
	s.write("key.pem", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

func (s *Server) run(o Options, program string, args ...string) *os.Process {
	path, err := filepath.Abs(filepath.Join(o.Bin, program))
	s.check(err)
	if _, err := os.Stat(path); err != nil {
		s.t.Fatalf("%v; make it first: make bin/%s", err, program)
	}
	log, err := os.OpenFile(filepath.Join(s.dir, "log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	s.check(err)
	defer log.Close()
	ctx, stop := context.WithCancel(context.Background())
	argv := slices.Concat(o.Wrap, []string{path}, args)
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = s.dir, log, log
	cmd.Env = []string{"PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0", "PEBBLE_AUTHZREUSE=0"}
	s.t.Cleanup(func() {
		stop()
		if _ = cmd.Wait(); s.t.Failed() && program == "pebble" {
			text := s.log()
			s.t.Logf("Pebble said:\n%s", text[max(0, len(text)-4000):])
		}
	})
	s.check(cmd.Start())
	return cmd.Process
}

func (s *Server) log() string {
	text, err := os.ReadFile(filepath.Join(s.dir, "log"))
	s.check(err)
	return string(text)
}

// Count returns how often a text is in the log.
func (s *Server) Count(text string) int { return strings.Count(s.log(), text) }

// Orders returns how many orders were made.
func (s *Server) Orders() int { return s.Count("Added order") }

// Accounts returns how many accounts were registered.
func (s *Server) Accounts() int { return s.Count("accounts in memory") }

// Replacements returns how many orders have named the certificate that they replace.
func (s *Server) Replacements() int { return s.Count("is a replacement of") }

// Pause makes Pebble answer nothing until resume is called.
func (s *Server) Pause() (resume func()) {
	s.check(s.process.Signal(syscall.SIGSTOP))
	return func() { s.check(s.process.Signal(syscall.SIGCONT)) }
}
