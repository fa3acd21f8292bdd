package image

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
)

func TestChoose(t *testing.T) {
	for _, tt := range []struct {
		want, offered string
		level         int
		chosen        string // or what the error says
	}{
		{"linux/amd64", "linux/arm64 linux/amd64", 1, "linux/amd64"},
		{"amd64", "windows/amd64 linux/amd64", 1, "linux/amd64"},
		{"linux/x86_64", "linux/amd64", 1, "linux/amd64"},
		{"linux/arm64", "linux/arm64/v8", 1, "linux/arm64/v8"},
		{"linux/arm64/v8", "linux/arm64", 1, "linux/arm64"},
		{"linux/arm/v7", "linux/arm/v5 linux/arm/v6 linux/arm/v8", 1, "linux/arm/v6"},
		{"linux/arm/v7", "linux/arm/v6 linux/arm/v7", 1, "linux/arm/v7"},
		{"linux/arm/v5", "linux/arm/v6 linux/arm/v7", 1, "there are linux/arm/v6, linux/arm/v7: choose with --platform"},
		{"linux/riscv64", "linux/amd64", 1, "there are linux/amd64: choose with --platform"},

		{"linux/amd64", "linux/amd64/v3 linux/amd64", 4, "linux/amd64"},
		{"linux/amd64", "linux/amd64/v3 linux/amd64/v2", 4, "linux/amd64/v3"},
		{"linux/amd64", "linux/amd64/v2 linux/amd64/v3", 3, "linux/amd64/v3"},
		{"linux/amd64", "linux/amd64/v3 linux/amd64/v2", 2, "linux/amd64/v2"},
		{"linux/amd64", "linux/amd64/v3 linux/amd64/v1", 2, "linux/amd64/v1"},
		{"linux/amd64", "linux/amd64/v3 linux/amd64/v2", 1, "no variant for this platform linux/amd64: this processor runs amd64/v1 at most; there are linux/amd64/v3, linux/amd64/v2"},
		{"linux/amd64/v3", "linux/amd64/v4 linux/amd64/v2 linux/amd64", 1, "linux/amd64"},
		{"linux/amd64/v3", "linux/amd64/v4 linux/amd64/v1 linux/amd64/v2", 1, "linux/amd64/v2"},
		{"linux/amd64/v3", "linux/amd64/v4", 4, "there are linux/amd64/v4: choose with --platform"},

		{"linux/amd64", "/amd64", 1, "/amd64"},
		{"linux/amd64", "Linux/ARM64 Linux/AMD64", 1, "Linux/AMD64"},
		{"linux/amd64", "linux/aarch64 linux/x86_64", 1, "linux/x86_64"},
		{"linux/amd64", "linux/arm64 linux/386", 1, "linux/386"},
		{"linux/amd64", "linux/386 linux/amd64/v2", 2, "linux/amd64/v2"},
		{"linux/amd64", "linux/386 linux/amd64/v3", 2, "linux/386"},

		{"linux/amd64", "-", 1, "-"},
		{"linux/amd64", "attestation - attestation", 1, "-"},
		{"linux/amd64", "note -", 1, "-"},
		{"linux/amd64", "- linux/amd64", 1, "linux/amd64"},
		{"linux/amd64", "linux/arm64 -", 1, "-"},
		{"linux/amd64", "{} attestation", 1, "{}"},
		{"linux/amd64", "attestation attestation", 1, "the list has no image at all"},
		{"linux/amd64", "attestation", 1, "attestation"},
	} {
		want, err := ParsePlatform(tt.want)
		must(t, err)
		var offered []Descriptor
		for _, s := range strings.Fields(tt.offered) {
			offered = append(offered, offer(s))
		}
		got, err := Choose(offered, want, tt.level)
		said := got.MediaType
		if err != nil {
			said = err.Error()
		}
		if said != tt.chosen && (err == nil || !strings.Contains(said, tt.chosen)) {
			t.Errorf("%s of %s at level %d: %s; want %s", tt.want, tt.offered, tt.level, said, tt.chosen)
		}
	}
}

// TestChooseAsking: an index may say nothing of what its manifests are for.
func TestChooseAsking(t *testing.T) {
	for offered, want := range map[string]string{
		"arm64 amd64":       "amd64, asked of 2",
		"amd64/v3 amd64/v2": "amd64/v2, asked of 2",
		"arm64":             "arm64, asked of 0", // nothing to choose: its user is warned
		"arm64 s390x":       "no variant for this platform linux/amd64; there are linux/arm64, linux/s390x: choose with --platform, asked of 2",
	} {
		var manifests []Descriptor
		for _, s := range strings.Fields(offered) {
			manifests = append(manifests, Descriptor{MediaType: s})
		}
		asked := 0
		got, err := ChooseAsking(manifests, Platform{OS: "linux", Architecture: "amd64"}, 2, func(d Descriptor) (Platform, error) {
			asked++
			return ParsePlatform("linux/" + d.MediaType)
		})
		said := got.MediaType
		if err != nil {
			said = err.Error()
		}
		if said = fmt.Sprintf("%s, asked of %d", said, asked); said != want {
			t.Errorf("%s: %s; want %s", offered, said, want)
		}
	}
}

// offer makes an entry of an index, with what it was made of as its type.
func offer(s string) Descriptor {
	d := Descriptor{MediaType: s}
	switch s {
	case "-":
	case "{}":
		d.Platform = &Platform{}
	case "attestation":
		d.Platform = &Platform{OS: "unknown", Architecture: "unknown"}
	case "note":
		d.Annotations = map[string]string{"vnd.docker.reference.type": "attestation-manifest"}
	default:
		parts := append(strings.Split(s, "/"), "")
		d.Platform = &Platform{OS: parts[0], Architecture: parts[1], Variant: parts[2]}
	}
	return d
}

func TestParsePlatformRefuses(t *testing.T) {
	for _, tt := range []struct{ text, says string }{
		{"foo", "no-architecture-foo"},
		{"linux/foo", "no-architecture-foo-2"},
		{"windows/amd64", "images-for-windows-dont-run"},
		{"linux/", "write-it-like linux/arm64"},
		{"a/b/c/d", "write-it-like-2 linux/arm64"},
	} {
		if p, err := ParsePlatform(tt.text); !golden.Matches(t, err, tt.says) {
			t.Errorf("%s: %v, %v; want an error that says %q", tt.text, p, err, tt.says)
		}
	}
}
