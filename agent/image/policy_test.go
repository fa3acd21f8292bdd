package image

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/golden"
)

func TestPolicyCheck(t *testing.T) {
	for _, tt := range []struct{ policy, ref, want string }{
		{"", "busybox", ""},
		{"Allow=docker.io", "busybox", ""},
		{"Allow=docker.io", "reg.example/x", "p:2: no Allow= there matches reg.example/x"},
		{"Allow=docker.io/library/*", "a/b", "matches docker.io/a/b"},
		{"Allow=docker.io/*/b", "a/b", ""},
		{"Allow=docker.io/*", "a/b", "matches docker.io/a/b"},
		{"Allow=docker.io/**", "a/b", ""},
		{"Allow=*.example/**", "reg.example/x/y/z", ""},
		{"Allow=*.example/**", "reg.example:5000/x", "no Allow="},
		{"Allow=reg.example:5000", "reg.example:5000/x", ""},
		{"Allow=docker.io\n# c\nBlock=docker.io/library/busy*", "busybox", "p:4: Block=docker.io/library/busy*"},
		{"Block=**", "busybox", "p:2: Block=**"},
		{"Block=docker.io/library/busybox", "busybox2", ""},
		{"Block=docker.io/busybox", "busybox:1.36", "p:2: Block=docker.io/busybox"},
		{"Block=docker.io/busybox", "someone/busybox", ""},
		{"Block=docker.io/busy*", "busybox", "Block="},
		{"Block=*/busybox", "busybox", "Block="},
		{"Block=index.docker.io/library/busybox", "busybox", "Block="},
		{"Block=index.docker.io", "busybox", "Block="},
		{"Block=docker://Docker.io/library/Busybox", "busybox", "Block="},
		{"Block=docker.io/library/busybox", "DOCKER.IO/busybox", "Block="},
		{"Block=docker.io/library/busybox", "registry-1.docker.io:443/library/busybox", "Block="},
		{"Block=reg.example:443", "Reg.Example/x", "Block="},
		{"Block=reg.example:*", "reg.example:443/x", "Block="},
		{"Allow=registry:5000", "registry:5000/x", ""},
		{"Allow=registry:81/team/**", "registry:81/team/x", ""},
		{"Allow=registry:81/**", "registry:82/x", "no Allow="},
		{"Allow=[::1]:5000/x", "[::1]:5000/x", ""},
		{"Allow=docker.io/busybox", "busybox", ""},
		{"Allow=docker.io/busybox", "docker.io/library/library/busybox", "no Allow="},
	} {
		p, err := ParsePolicy("p", []byte("[Policy]\n"+tt.policy))
		if err != nil {
			t.Errorf("%s: %v", tt.policy, err)
			continue
		}
		ref, err := ParseReference(tt.ref)
		must(t, err)
		err = p.Admit(ref, false)
		if tt.want == "" && err != nil || tt.want != "" && (!errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%s, %s: got %v, want %s", tt.policy, tt.ref, err, tt.want)
		}
	}
}

func TestPolicyThatMakesNoSense(t *testing.T) {
	for policy, want := range map[string]string{
		"Allow=x":                                          "before-any-section p:1 Allow=",
		"[Policy]\nAllow=busybox":                          "not-registry p:2 Allow=busybox busybox",
		"[Policy]\nAllow=docker.io/":                       "write-host HOST/NAME",
		"[Policy]\nAllow=docker.io/a b":                    "in-no-image-name",
		"[Policy]\nBlock=docker.io/library/busybox:latest": "all-tags-and-digests docker.io/library/busybox",
		"[Policy]\nBlock=docker.io/busybox@sha256:12":      "all-tags-and-digests-2 docker.io/busybox",
		"[Policy]\nBlock=docker.io/library/":               "for-all-images-below docker.io/library/**",
		"[Policy]\nBlock=docker.io/library":                "for-all-images-below-2 docker.io/library/**",
		"[Policy]\nBlock=docker.io/library/busybox/":       "write-host-2 HOST/NAME",
		"[Policy]\nBlock=docker.io//busybox":               "name-part",
		"[Policy]\nBlock=docker.io/-*":                     "name-part-2",
		"[Policy]\nBlock=docker.io/[ab]*":                  "name-part-3",
		"[Policy]\nBlock=https://docker.io":                "without",
		"[Policy]\nBlock=busybox:latest":                   "not-registry-2",
		"[Policy]\nBlock=team/app":                         "not-registry-3",
		"[Policy]\nBlock=postgres:16":                      "not-registry-4",
		"[Policy]\nBlock=docker.io.":                       "not-registry-5",
		"[Policy]\nRequireDigest=maybe":                    "yes-or",
		"[Policy]\nAlow=docker.io":                         "unknown-key Alow=",
		"[Policy]\nAllow=":                                 "no-value",
		"[Store]\nMaxSize=much":                            "such-as 10G",
		"[Store]\nMaxAge=-1h":                              "write-duration",
		"[Store]\nAllow=docker.io":                         "unknown-key-2 Allow=",
	} {
		if _, err := ParsePolicy("p", []byte(policy)); !golden.Matches(t, err, want) {
			t.Errorf("%q: got %v, want %s", policy, err, want)
		}
	}
}

func TestParseSizeAndAge(t *testing.T) {
	for s, want := range map[string]int64{"1": 1, "500M": 500 << 20, "10G": 10 << 30, "1.5GB": 3 << 29, "2GiB": 2 << 30, "1k": 1024, "10g": 10 << 30} {
		if got, err := ParseSize(s); err != nil || got != want {
			t.Errorf("%s: %d, %v, want %d", s, got, err, want)
		}
	}
	for _, s := range []string{"", "G", "1X", "-1", "1e99", "NaN", "1GG", "99999999T"} {
		if got, err := ParseSize(s); err == nil {
			t.Errorf("%s: %d", s, got)
		}
	}
	for s, want := range map[string]time.Duration{"30d": 720 * time.Hour, "2w": 336 * time.Hour, "90m": 90 * time.Minute} {
		if got, err := ParseAge(s); err != nil || got != want {
			t.Errorf("%s: %s, %v", s, got, err)
		}
	}
}

func FuzzParsePolicy(f *testing.F) {
	f.Add([]byte("[Policy]\nAllow=docker.io/**\nBlock=*.example\nRequireDigest=yes\n[Store]\nMaxSize=1G\n"), "docker.io/library/x")
	f.Fuzz(func(t *testing.T, data []byte, name string) {
		if len(data) > 200 || len(name) > 100 {
			return // patterns with many stars take long, and only the administrator writes them
		}
		if p, err := ParsePolicy("p", data); err == nil {
			if ref, err := ParseReference(name); err == nil {
				_ = p.Admit(ref, true)
			}
		}
	})
}

func TestParsePlace(t *testing.T) {
	for s, want := range map[string]string{
		"docker-archive:/a/b.tar":             "docker-archive /a/b.tar ",
		"docker-archive:b.tar:busybox:latest": "docker-archive b.tar busybox:latest",
		"oci:/dir:v1":                         "oci /dir v1",
		"oci:./dir":                           "oci ./dir ",
		"oci-archive:x.tar":                   "oci-archive x.tar ",
		"oci:latest":                          "", // an image
		"oci:1.0":                             "",
		"docker.io/library/oci:1":             "",
		"docker-archive:":                     "-",
		"oci:/dir:":                           "-",
		"docker-archive:" + ":busybox":        "-",
	} {
		if IsPlace(s) != (want != "") {
			t.Errorf("%s: a place: %v", s, IsPlace(s))
		}
		p, err := ParsePlace(s)
		if (err != nil) != (want == "" || want == "-") || err == nil && strings.Join([]string{string(p.Transport), p.Path, p.Ref}, " ") != want {
			t.Errorf("%s: %+v, %v", s, p, err)
		}
	}
}
