package certs

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

func TestDNS01_PreviewsShareAWildcard(t *testing.T) {
	d := newRig(t).withDNS(time.Hour)
	d.setSecret(d.names.Key)
	d.dns01.Domains = []route.Host{"*.preview.example.test", "example.test"}
	hosts := []route.Host{"preview.example.test", "pr-1.preview.example.test", "www.ports.test"}
	d.route(hosts...)
	first := d.proxy()
	second := d.proxy()
	d.http01.Store(first)
	d.alpn01.Store(first)
	wildcard := d.agreed("pr-1.preview.example.test", "Pebble", first, second)
	parent := d.agreed("preview.example.test", "Pebble", first, second)
	d.agreed("www.ports.test", "Pebble", first, second)
	if got := fmt.Sprint(wildcard.DNSNames, parent.DNSNames); got != "[*.preview.example.test] [preview.example.test]" {
		t.Errorf("the certificates are for %s", got)
	}
	d.wantCleaned("_acme-challenge.preview.example.test", 2)
	d.wantCleaned("_acme-challenge.www.ports.test", 0)

	d.route(append(hosts, "pr-2.preview.example.test", "api.pr-2.preview.example.test")...)
	d.agreed("api.pr-2.preview.example.test", "Pebble", first, second)
	if !d.agreed("pr-2.preview.example.test", "Pebble", first, second).Equal(wildcard) {
		t.Error("a new preview has a certificate of its own")
	}
	d.wantOrders(4) // a wildcard stands for one label
}

func TestDNS01_AWildcardRouteComesIsRenewedAndGoes(t *testing.T) {
	d := newRig(t).withDNS(18 * time.Second)
	d.setSecret("hmac-sha256:acme:" + d.names.Secret + "\n")
	const host = "one.apps.example.test"
	d.route(host)
	p := d.proxy()
	hasName := func(name string) func() bool {
		return func() bool { return p.leaf(host) != nil && p.leaf(host).DNSNames[0] == name }
	}
	d.eventually("it has its own certificate", hasName(host))
	d.route(host, "*.apps.example.test")
	d.eventually("it has the wildcard's", hasName("*.apps.example.test"))
	old := p.leaf(host)
	d.eventually("it has the wildcard's next one", func() bool { return !p.leaf(host).Equal(old) })
	if d.acme.Replacements() == 0 || p.leaf(host).DNSNames[0] != "*.apps.example.test" {
		t.Errorf("%d renewals, and the certificate is for %s", d.acme.Replacements(), p.leaf(host).DNSNames)
	}
	d.wantCleaned("_acme-challenge."+host, 1)
	d.route(host)
	d.eventually("it has its own certificate again", hasName(host))
}

func TestDNS01_FollowsDelegationsButNotTheAliasOfAWildcard(t *testing.T) {
	d := newRig(t).withDNS(time.Hour)
	d.setSecret(d.names.Key)
	d.route("shop.fixed.test", "*.balanced.example.test")
	p := d.proxy()
	d.agreed("shop.fixed.test", "Pebble", p)
	d.agreed("any.balanced.example.test", "Pebble", p)
	d.wantCleaned("shop.acme.test", 1)
	d.wantCleaned("_acme-challenge.balanced.example.test", 1)
}

// The proxy's resolver has other zones than the world, and never gets the record.
func TestDNS01_SplitHorizon(t *testing.T) {
	d := newRig(t).withDNS(time.Hour)
	inside := d.nameServer(map[string]string{"corp.example.test": "wiki A 192.0.2.1"})
	d.config.Resolvers = []string{inside.Address}
	d.config.PropagationMax = 3 * time.Second
	d.useCloudflare()
	d.setSecret(goodToken)
	d.route("wiki.corp.example.test")
	d.agreed("wiki.corp.example.test", "Pebble", d.proxy())
	d.wantCleaned("_acme-challenge.wiki.corp.example.test", 1)
}

func TestDNS01_ProblemsEndWithTheirCauses(t *testing.T) {
	d := newRig(t).withDNS(time.Hour)
	const host = "pr-1.preview.example.test"
	d.dns01.Domains = []route.Host{"*.preview.example.test"}
	d.route(host)
	p := d.proxy()
	d.problem(p, host, "it shares that of *.preview.example.test", "secret dns is missing or unreadable")
	for _, step := range []struct{ value, want string }{
		{"hunter2hunter2", "the secret dns has no TSIG key"},
		{d.names.NewKey(), "rejects the key in the secret dns (BADSIG); clusterctl secret set dns FILE"},
		{"other:" + d.names.Secret, "(BADKEY)"},
	} {
		d.setSecret(step.value)
		d.route(host)
		text := d.problem(p, host, step.want)
		if strings.Contains(text, "hunter2") || strings.Contains(text, d.names.Secret) {
			t.Errorf("the problem has the secret: %s", text)
		}
	}
	d.wantOrders(0)
	d.setSecret(d.names.Key)
	d.route(host)
	d.agreed(host, "Pebble", p)
	d.eventually("no problem is left", func() bool { return len(p.Problems()) == 0 })

	d.route(host, "*.example.test")
	d.problem(p, "*.example.test", "is outside its domains")
	d.dns01.Domains = nil
	d.route("www.unknown.test", "www.fixed.test", "loop.example.test")
	d.problem(p, "www.unknown.test", "has no zone for _acme-challenge.www.unknown.test; add the zone there")
	d.problem(p, "www.fixed.test", "answers REFUSED", "let the key change TXT records")
	d.problem(p, "loop.example.test", "are a loop")
	d.dns01.Provider = d.script("true")
	d.config.PropagationMax = time.Second
	p.stop()
	d.route("www.example.test")
	d.problem(d.proxy(), "www.example.test", "the ACME server refused: DNS-01: ", "must have the records of the provider")
}

func TestDNS01_CredentialsAreOnlyForAnOrderUnderWay(t *testing.T) {
	d := newRig(t).withDNS(time.Hour)
	d.setSecret(d.names.Key)
	d.dns01.Domains = []route.Host{"example.test"}
	d.route("www.example.test", "www.ports.test")
	holder := d.relay("m1", &proxy{})
	for _, host := range []string{"www.example.test", "www.ports.test"} {
		d.must(rpc.Send(t.Context(), holder, rpc.At(ingress.LockCall, host), ingress.Lock{}))
	}
	for _, tt := range []struct {
		name, host string
		caller     *api.Client
		want       string
	}{
		{"the holder of the lock", "www.example.test", holder, d.names.Key},
		{"another machine", "www.example.test", d.relay("m2", &proxy{}), ""},
		{"an order by HTTP-01", "www.ports.test", holder, ""},
	} {
		order, err := rpc.Do(t.Context(), tt.caller, rpc.At(ingress.DNSOrderCall, tt.host), api.None{})
		if string(order.Credentials) != tt.want {
			t.Errorf("%s gets %q, %v", tt.name, order.Credentials, err)
		}
	}
}

// hookAPI is the provider behind a command.
func (d *dnsRig) hookAPI() ingress.DNSProvider {
	needs.Program(d, "curl", "curl")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("token") != goodToken {
			http.Error(w, "wrong token", http.StatusForbidden)
			return
		}
		adds := r.FormValue("verb") == "present"
		err := d.names.Update(r.FormValue("zone"), r.FormValue("name"), r.FormValue("value"), adds)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
		}
	}))
	d.Cleanup(server.Close)
	call := `curl -sSf -d "token=$(cat "$SECRET_FILE")&zone=$1&verb=$2&name=$3&value=$4" ` + server.URL
	return d.script("set -x; [ $2 = present ] || [ ! -e $0.keep ] || exit 3\n"+call) + " example.test"
}

func TestDNS01_Command(t *testing.T) {
	d := newRig(t).withDNS(18 * time.Second)
	const host = "www.example.test"
	const record = "_acme-challenge." + host
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	d.must(err)
	defer log.Close()
	d.dns01.Provider = "/no/such/program"
	d.setSecret("a-wrong-token")
	d.route(host)
	p := d.rig.proxy(t.TempDir(), func(p *proxy) {
		p.config.dns01 = d.config
		p.config.Log = slog.New(slog.NewTextHandler(log, nil))
	})
	d.problem(p, host, "/no/such/program can't be run", "install it on all ingress machines")

	d.dns01.Provider = d.hookAPI()
	d.route(host)
	problem := d.problem(p, host, "present failed on", "exit status 22", "journalctl -u clusterd-ingress")
	logged, err := os.ReadFile(log.Name())
	d.must(err)
	if strings.Contains(problem+string(logged), "a-wrong-token") || !strings.Contains(string(logged), "token=[secret]") {
		t.Errorf("want the command's output in the log, and the token nowhere:\n%s\n%s", problem, logged)
	}

	keep := strings.Fields(string(d.dns01.Provider))[0] + ".keep"
	d.must(os.WriteFile(keep, nil, 0o600))
	d.setSecret(goodToken)
	d.route(host)
	first := d.agreed(host, "Pebble", p)
	p.stop()
	if left := d.names.TXT(record); len(left) != 1 {
		t.Fatalf("a cleanup that fails has left %q", left)
	}
	d.must(os.Remove(keep))
	next := d.proxy()
	d.eventually("another machine has renewed it", func() bool { return next.leaf(host) != nil && !next.leaf(host).Equal(first) })
	d.wantCleaned(record, 2)
}

// The primary can't be asked without the key, as behind a firewall that lets only TCP pass.
func TestDNS01_HiddenPrimary(t *testing.T) {
	d := newRig(t).withDNS(time.Hour)
	d.dns01.Provider = ingress.DNSProvider("rfc2136:" + d.onlyTCP())
	d.config.PropagationMax = time.Second
	d.setSecret(d.names.Key)
	const host = "hidden.example.test"
	d.route(host)
	p := d.proxy()
	d.eventually("the order has ended", func() bool { return p.leaf(host) != nil || len(p.Problems()) > 0 })
	if problems := p.Problems(); len(problems) > 0 {
		t.Fatal(problems)
	}
	d.wantCleaned("_acme-challenge."+host, 1)
}
