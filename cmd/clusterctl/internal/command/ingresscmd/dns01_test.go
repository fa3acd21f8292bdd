package ingresscmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

func TestDNS01FlagsChangeOnlyWhatTheyName(t *testing.T) {
	for args, want := range map[string]string{
		"":                                   "<nil>",
		"--acme-dns /bin/hook":               "&{/bin/hook dns [a.org]}",
		"--acme-dns-secret=":                 "&{cloudflare  [a.org]}",
		"--acme-dns-domains b.org,*.c.b.org": "&{cloudflare dns [b.org *.c.b.org]}",
		"--acme-dns-domains=":                "&{cloudflare dns []}",
		"--acme-dns=":                        "&{  []}",
	} {
		var typed dns01Flags
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		typed.addTo(flags)
		if err := flags.Parse(strings.Fields(args)); err != nil {
			t.Fatal(err)
		}
		was := &ingress.DNS01{Provider: ingress.Cloudflare, Secret: "dns", Domains: []route.Host{"a.org"}}
		if got := fmt.Sprint(typed.changed(was, flags)); got != want {
			t.Errorf("%q: got %s, want %s", args, got, want)
		}
	}
}
