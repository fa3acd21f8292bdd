package provider

import (
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestLinksOf(t *testing.T) {
	if len(LinksOf(nil)) > 0 || len(LinksOf(&registry.Machine{})) > 0 {
		t.Error("a machine without the fact has links")
	}
	for fact, want := range map[string]string{
		"":                                      "map[]",
		"eth0=192.0.2.1/24 eth0=2001:db8::1/64": "map[192.0.2.1/24:eth0 2001:db8::1/64:eth0]",
		"eth0 a=b=c br-wan=192.0.2.1/32":        "map[192.0.2.1/32:br-wan]",
	} {
		stored := registry.Encode(&registry.Machine{Version: registry.RecordVersion, Facts: map[string]string{FactLinks: fact}})
		m, err := registry.Decode[registry.Machine](registry.Record{Value: stored})
		if got := LinksOf(m); got == nil || fmt.Sprint(got) != want {
			t.Errorf("%q: got %v, %v, want %s", fact, got, err, want)
		}
	}
}

func TestFaults(t *testing.T) {
	const begin = "can't tell the provider of 203.0.113.7: the command "
	for _, tt := range []struct{ name, fact, want string }{
		{"no command", "", ""},
		{"a success", `[{"address":"203.0.113.7"}]`, ""},
		{"a damaged fact", `[{"address":"no","failure":"failed"}]`, ""},
		{"one of two addresses fails", `[{"address":"203.0.113.7","failure":"failed","later":1},{"address":"2001:db8::7"}]`,
			begin + "failed; journalctl -u 'clusterd-provider-*'"},
		{"a missing program has no journal", `[{"address":"203.0.113.7","failure":"is not installed: there is no /bin/a","missing":"/bin/a"}]`,
			begin + "is not installed: there is no /bin/a; install /bin/a"},
	} {
		got := ""
		for _, f := range Faults(&registry.Machine{Facts: map[string]string{FactResults: tt.fact}}) {
			got += f.What + "; " + f.Fix
		}
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
