package bind

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

const keyName = "acme."

// Options say where the server runs, and what it serves.
type Options struct {
	Bin     string   // the directory of the programs
	Wrap    []string // a command that starts it, such as nsenter; nil: none
	Address string   // an IPv4 address that a link has, and a port
	// Dial reaches Address by TCP; nil: it is in this network namespace.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Zones has the records of each zone beside SOA and NS. The key may change their TXT records, except in ReadOnly.
	Zones    map[string]string
	ReadOnly string
}

// Server is a running BIND. It ends with the test.
type Server struct {
	Options
	Key    string // as tsig-keygen has written it
	Secret string // the secret part of Key
	t      testing.TB
	root   string // of the unpacked package
	dir    string
}

// Start returns when the server has loaded its zones.
func Start(t testing.TB, o Options) *Server {
	t.Helper()
	s := &Server{Options: o, t: t, dir: t.TempDir()}
	s.root = needs.Built(t, filepath.Join(o.Bin, "bind9"), "bin/bind9")
	s.Key = s.NewKey()
	s.Secret = strings.Split(s.Key, `"`)[3]
	s.configure()
	log, err := os.Create(filepath.Join(s.dir, "log"))
	s.check(err)
	defer log.Close()
	cmd := s.command(o.Wrap, "named", "-g", "-4", "-n", "1", "-c", filepath.Join(s.dir, "named.conf"))
	cmd.Stdout = log
	cmd.Stderr = log
	s.check(cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait() // the test's context has killed it
		if text := s.log(); t.Failed() {
			t.Logf("BIND said:\n%s", text[max(0, len(text)-4000):])
		}
	})
	for end := time.Now().Add(time.Minute); !strings.Contains(s.log(), " running\n"); <-time.After(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("BIND did not start")
		}
	}
	return s
}

func (s *Server) configure() {
	ip, port, err := net.SplitHostPort(s.Address)
	s.check(err)
	config := fmt.Sprintf(`%s controls {};
options { directory %q; pid-file none; session-keyfile none; notify no; dnssec-validation no; reuseport no;
	listen-on port %s { %s; }; listen-on-v6 { none; }; query-source address %[4]s; allow-recursion { any; }; };
zone "." { type primary; file "root"; };
`, s.Key, s.dir, port, ip)
	const head = "$TTL 1\n@ SOA ns.test. ops.test. 1 1 1 1000 1\n@ NS ns.test.\n"
	s.write("root", head+"ns.test. A "+ip+"\n")
	for zone, records := range s.Zones {
		policy := "update-policy { grant " + keyName + " zonesub TXT; };"
		if zone == s.ReadOnly {
			policy = ""
		}
		config += fmt.Sprintf("zone %q { type primary; file %[1]q; %s };\n", zone, policy)
		s.write(zone, head+records+"\n")
	}
	s.write("named.conf", config)
}

func (s *Server) command(wrap []string, program string, args ...string) *exec.Cmd {
	argv := slices.Concat(wrap, []string{filepath.Join(s.root, "usr/sbin", program)}, args)
	cmd := exec.CommandContext(s.t.Context(), argv[0], argv[1:]...)
	cmd.Env = []string{"LD_LIBRARY_PATH=" + filepath.Join(s.root, "libraries")}
	return cmd
}

// NewKey returns a key with the name of the server's, and another secret.
func (s *Server) NewKey() string {
	key, err := s.command(nil, "tsig-keygen", keyName).Output()
	s.check(err)
	return string(key)
}

func (s *Server) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *Server) write(name, text string) {
	s.check(os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
}

func (s *Server) log() string {
	text, err := os.ReadFile(filepath.Join(s.dir, "log"))
	s.check(err)
	return string(text)
}

// Added returns how many TXT records were made at a name, which has no final dot.
func (s *Server) Added(name string) int {
	return strings.Count(s.log(), "adding an RR at '"+name+"' TXT")
}

func (s *Server) exchange(message *dns.Msg) (*dns.Msg, error) {
	dial := s.Dial
	if dial == nil {
		dial = func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}
	}
	conn, err := dial(s.t.Context(), s.Address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	client := &dns.Client{Timeout: 10 * time.Second, TsigSecret: map[string]string{keyName: s.Secret}}
	answer, _, err := client.ExchangeWithConn(message, &dns.Conn{Conn: conn})
	return answer, err
}

// TXT returns the values of the TXT records of a name.
func (s *Server) TXT(name string) (values []string) {
	s.t.Helper()
	answer, err := s.exchange(new(dns.Msg).SetQuestion(dns.Fqdn(name), dns.TypeTXT))
	s.check(err)
	for _, record := range answer.Answer {
		if txt, ok := record.(*dns.TXT); ok {
			values = append(values, strings.Join(txt.Txt, ""))
		}
	}
	return values
}

// Update adds a TXT record or removes it, as the API of a provider would.
func (s *Server) Update(zone, name, value string, add bool) error {
	message := new(dns.Msg).SetUpdate(dns.Fqdn(zone))
	header := dns.RR_Header{Name: dns.Fqdn(name), Rrtype: dns.TypeTXT, Class: dns.ClassINET, Ttl: 1}
	if records := []dns.RR{&dns.TXT{Hdr: header, Txt: []string{value}}}; add {
		message.Insert(records)
	} else {
		message.Remove(records)
	}
	answer, err := s.exchange(message.SetTsig(keyName, dns.HmacSHA256, 300, time.Now().Unix()))
	if err == nil && answer.Rcode != dns.RcodeSuccess {
		err = fmt.Errorf("update %s: %s", name, dns.RcodeToString[answer.Rcode])
	}
	return err
}
