package image

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
)

const someDigest = "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

func TestParseReference(t *testing.T) {
	for _, tt := range []struct{ in, want, familiar string }{
		{"busybox", "docker.io/library/busybox:latest", "busybox:latest"},
		{"busybox:1.36", "docker.io/library/busybox:1.36", "busybox:1.36"},
		{"library/busybox", "docker.io/library/busybox:latest", "busybox:latest"},
		{"docker.io/busybox", "docker.io/library/busybox:latest", "busybox:latest"},
		{"index.docker.io/library/busybox", "docker.io/library/busybox:latest", "busybox:latest"},
		{"user/app", "docker.io/user/app:latest", "user/app:latest"},
		{"localhost/app", "localhost/app:latest", "localhost/app:latest"},
		{"registry.lab:5000/a/b/c:v1", "registry.lab:5000/a/b/c:v1", "registry.lab:5000/a/b/c:v1"},
		{"[::1]:5000/app", "[::1]:5000/app:latest", "[::1]:5000/app:latest"},
		{"quay.io/app@" + someDigest, "quay.io/app@" + someDigest, "quay.io/app@" + someDigest},
		{"busybox:1@" + someDigest, "docker.io/library/busybox:1@" + someDigest, "busybox:1@" + someDigest},
		{"docker://quay.io/app", "quay.io/app:latest", "quay.io/app:latest"},
		{"a__b-c.d---e", "docker.io/library/a__b-c.d---e:latest", "a__b-c.d---e:latest"},
	} {
		ref, err := ParseReference(tt.in)
		if err != nil {
			t.Errorf("%s: %v", tt.in, err)
			continue
		}
		if ref.String() != tt.want || ref.Familiar() != tt.familiar {
			t.Errorf("%s reads as %s (%s), want %s (%s)", tt.in, ref, ref.Familiar(), tt.want, tt.familiar)
		}
	}
}

func TestParseReferenceRefuses(t *testing.T) {
	for _, tt := range []struct{ in, want string }{
		{"", "name-is-missing"},
		{"Busybox", "names-are-lower-case Busybox busybox"},
		{"busybox:", "tag-is-to-letters-digits 1 128"},
		{"../etc", "registry-is-not-host-name"},
		{"reg.io/../../etc", "letters-and-digits-joined reg.io/../../etc"},
		{"a//b", "letters-and-digits-joined-2"},
		{"a___b", "letters-and-digits-joined-3 a___b"},
		{"https://reg.io/a", "written-without https://reg.io/a reg.io/a"},
		{"a@sha512:00", "unknown-kind a@sha512:00 sha512:00"},
		{"a@sha256:00", "followed-by-lower-case-hexadecimal-digits a@sha256:00 sha256:00 sha256 64"},
		{"reg.io:99999999/a", "registry-is-not-host-name-2 reg.io:99999999/a reg.io:99999999"},
	} {
		if _, err := ParseReference(tt.in); !golden.Matches(t, err, tt.want) {
			t.Errorf("%q:\n got %v\nwant %s", tt.in, err, tt.want)
		}
	}
}

func FuzzParseReference(f *testing.F) {
	for _, s := range []string{"busybox", "a.b:5/c/d:e@" + someDigest, "[::1]:5/x", "Localhost/x", "../x", "a/.."} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		ref, err := ParseReference(s)
		if err != nil {
			return
		}
		again, err := ParseReference(ref.String())
		if err != nil || again != ref {
			t.Fatalf("%q reads as %v, which reads as %v, %v", s, ref, again, err)
		}
		familiar, err := ParseReference(ref.Familiar())
		if err != nil || familiar != ref {
			t.Fatalf("%q is familiarly %s, which reads as %v, %v", s, ref.Familiar(), familiar, err)
		}
		for part := range strings.SplitSeq(ref.dir()+"/"+ref.leaf(), "/") {
			if part == "" || part == "." || part == ".." || strings.ContainsRune(part, 0) {
				t.Fatalf("%q is kept under %s/%s", s, ref.dir(), ref.leaf())
			}
		}
	})
}
