package image

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
)

func TestRegistriesSources(t *testing.T) {
	conf := `
# The machine room.
[Registry docker.io]
Mirror = m1.example
Mirror=m2.example:5000/hub/cache
Location=registry.lab:5000

; Its certificate is our own.
[Registry registry.lab:5000]
CAFile=/etc/nsrun/ca.crt
[Registry m1.example]
Insecure=plaintext
`
	r, err := ParseRegistries("registries.conf", []byte(conf))
	must(t, err)
	for _, tt := range []struct{ ref, want string }{
		{"busybox", "m1.example/library/busybox m2.example:5000/hub/cache/library/busybox registry.lab:5000/library/busybox"},
		{"quay.io/a/b", "quay.io/a/b"},
		{"registry.lab:5000/a", "registry.lab:5000/a"},
	} {
		ref, err := ParseReference(tt.ref)
		must(t, err)
		var got []string
		for _, s := range r.Sources(ref) {
			got = append(got, s.String())
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%s is asked of %s, want %s", tt.ref, got, tt.want)
		}
	}
	for host, want := range map[string]Trust{
		"registry.lab:5000": {CAFile: "/etc/nsrun/ca.crt", Insecure: Secure},
		"m1.example":        {Insecure: Plaintext},
		"index.docker.io":   {Insecure: Secure},
		"quay.io":           {Insecure: Secure},
	} {
		if got := r.Trust(host); got != want {
			t.Errorf("%s: %v, want %v", host, got, want)
		}
	}
}

func TestRegistriesErrorsNameTheLine(t *testing.T) {
	for _, tt := range []struct{ conf, want string }{
		{"Mirror=x", "before-any-section registries.conf:1 Mirror="},
		{"[Registry a.b]\nMiror=x", "unknown-key registries.conf:2 Miror= Mirror= Location= CAFile= Insecure="},
		{"\n[Mirrors]", "unknown-section registries.conf:2 [Mirrors]"},
		{"[Registry a.b", "unknown-section-2 registries.conf:1 a.b"},
		{"[Registry ../x]", "not-host-name registries.conf:1"},
		{"[Registry a.b]\n[Registry a.b]", "second-section registries.conf:2 a.b"},
		{"[Registry a.b]\nInsecure=yes", "one-of-no-unverified-plaintext registries.conf:2 Insecure=yes"},
		{"[Registry a.b]\nCAFile=ca.crt", "write-whole-path registries.conf:2 CAFile=ca.crt"},
		{"[Registry a.b]\nLocation=", "no-value registries.conf:2 Location="},
		{"[Registry a.b]\nLocation=https://x", "registry-is-written-without registries.conf:2 Location=https://x"},
		{"[Registry a.b]\nMirror=x.y/UP", "names-are-lower-case registries.conf:2 Mirror=x.y/UP"},
		{"[Registry a.b]\nMirror=\"x.y\"", "has-quotes registries.conf:2"},
		{"[Registry a.b]\nMirror=x.y # ours", "comment-needs-line registries.conf:2 Mirror=x.y"},
		{"[Registry a.b]\nhello", "neither-nor registries.conf:2 hello [Section] Key=value"},
	} {
		if _, err := ParseRegistries("registries.conf", []byte(tt.conf)); !golden.Matches(t, err, tt.want) {
			t.Errorf("%q:\n got %v\nwant %s", tt.conf, err, tt.want)
		}
	}
}

func TestLoadRegistriesOfNothing(t *testing.T) {
	r, err := LoadRegistries(filepath.Join(t.TempDir(), "registries.conf"))
	if err != nil || fmt.Sprint(r.Sources(Reference{Registry: "docker.io", Repository: "library/x"})) != "[docker.io/library/x]" {
		t.Errorf("got %v, %v", r, err)
	}
	if _, err := LoadRegistries(os.TempDir()); err == nil {
		t.Error("a directory was read")
	}
}

func FuzzParseRegistries(f *testing.F) {
	f.Add("[Registry docker.io]\nMirror=a.b/c\nLocation=x:5\nCAFile=/x\nInsecure=no\n# c\n")
	f.Fuzz(func(t *testing.T, conf string) {
		r, err := ParseRegistries("f", []byte(conf))
		if err != nil {
			if !strings.HasPrefix(err.Error(), "f:") {
				t.Fatalf("error without its line: %v", err)
			}
			return
		}
		for host := range r.hosts {
			if len(r.Sources(Reference{Registry: host, Repository: "a"})) == 0 {
				t.Fatalf("no sources for %q", host)
			}
		}
	})
}

func TestSectionHoldsHoweverItIsWritten(t *testing.T) {
	for _, host := range []string{"Docker.io", "index.docker.io"} {
		r, err := ParseRegistries("r", []byte("[Registry "+host+"]\nLocation=mirror.example\n"))
		must(t, err)
		if got := r.Sources(Reference{Registry: "docker.io", Repository: "library/busybox"}); len(got) != 1 || got[0].Host != "mirror.example" {
			t.Errorf("[Registry %s]: busybox comes from %v", host, got)
		}
	}
}
