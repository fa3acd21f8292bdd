package declare

import (
	"strings"
	"testing"
)

var canonicalCases = []struct {
	given Declaration
	want  string
}{
	{Declaration{Middleware, "Auth@Docker", "password=p  allow=::1"}, "middleware auth: allow=::1/128 password=p"},
	{Declaration{Middleware, "auth@file", Harmless}, "middleware auth@file: harmless"},
	{Declaration{EntryPoint, "LAN", "certificate=cluster"}, "entrypoint LAN: certificate=cluster"},
	{Declaration{Domain, "", "Example.org."}, "domain: example.org"},
	{Declaration{Publish, "", OnRequest}, "publish: on-request"},
	{Declaration{"router", "a", Harmless}, "not a kind"},
	{Declaration{Snippet, "", Harmless}, "not a name"},
	{Declaration{Snippet, "--help", Harmless}, "not a name"},
	{Declaration{Snippet, strings.Repeat("a", NameMax+1), Harmless}, "not a name"},
	{Declaration{Label, "traefik.tags", Harmless}, "KEY=VALUE"},
	{Declaration{Snippet, "a", " "}, "not a meaning"},
	{Declaration{Snippet, "a", "harmless password=p"}, "not a meaning"},
	{Declaration{Snippet, "a", "allow=NETWORKS"}, "neither an IP address"},
	{Declaration{Snippet, "a", "port=81"}, "only access rules"},
	{Declaration{Snippet, "a", "backend=http"}, "only access rules"},
	{Declaration{Domain, "a", "example.org"}, "has no name"},
	{Declaration{Domain, "", "*.example.org"}, "not a domain"},
	{Declaration{Publish, "", Harmless}, "not a way to publish"},
}

func TestCanonical(t *testing.T) {
	for _, tt := range canonicalCases {
		d, err := tt.given.Canonical()
		got := d.Subject() + ": " + d.Meaning
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, tt.want) {
			t.Errorf("%v: got %q, want %q", tt.given, got, tt.want)
		}
	}
}

// FuzzCanonical holds that the server stores what the client has checked, and that labels find it.
func FuzzCanonical(f *testing.F) {
	f.Add("middleware", "a@docker@docker", Harmless)
	for _, tt := range canonicalCases {
		f.Add(string(tt.given.Kind), tt.given.Name, tt.given.Meaning)
	}
	f.Fuzz(func(t *testing.T, kind, name, meaning string) {
		d, err := Declaration{Kind(kind), name, meaning}.Canonical()
		if err != nil {
			return
		}
		if again, err := d.Canonical(); err != nil || again != d {
			t.Fatalf("%q is read back as %q, %v", d, again, err)
		}
		if got := (List{Declarations: []Declaration{d}}).Meaning(d.Kind, name); (got == "") != (meaning == "") {
			t.Fatalf("%q means %q", d, got)
		}
	})
}
