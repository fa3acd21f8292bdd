package run

import (
	"errors"
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// Image is the name of an image as docker reads it.
type Image struct {
	Registry   string // host, with port if it has one: "docker.io"
	Repository string // "library/busybox"
	Tag        string
	Digest     string // decides, where there is one
}

// String returns the normal form: docker.io/library/busybox:latest.
func (i Image) String() string { return i.Registry + "/" + i.Repository + i.suffix() }

// Familiar returns the form that people type: busybox:latest.
func (i Image) Familiar() string {
	if i.Registry != DefaultRegistry {
		return i.String()
	}
	return strings.TrimPrefix(i.Repository, OfficialPrefix) + i.suffix()
}

func (i Image) suffix() (s string) {
	if i.Tag != "" {
		s = ":" + i.Tag
	}
	if i.Digest != "" {
		s += "@" + i.Digest
	}
	return s
}

// What docker puts in where a name says nothing.
const (
	DefaultRegistry = "docker.io"
	OfficialPrefix  = "library/"
	defaultTag      = "latest"
)

const (
	repositoryBytesMax = 255
	tagBytesMax        = 128
)

// ParseImage reads NAME[:TAG][@DIGEST], where a name whose first part is not a host
// belongs to docker.io, and one without any / to docker.io/library. Without tag and
// digest it means the tag "latest".
func ParseImage(s string) (Image, error) {
	var ref Image
	s = strings.TrimPrefix(s, "docker://") // podman's way to say that it comes from a registry
	if scheme, name, ok := strings.Cut(s, "://"); ok {
		return ref, suggest.Fix(fmt.Sprintf("it is written without %s://", scheme), fmt.Sprintf("try %s", name))
	}
	rest, digest, pinned := strings.Cut(s, "@")
	if pinned {
		if err := CheckDigest(digest); err != nil {
			return ref, err
		}
		ref.Digest = digest
	}
	if colon := strings.LastIndexByte(rest, ':'); colon > strings.LastIndexByte(rest, '/') {
		rest, ref.Tag = rest[:colon], rest[colon+1:]
		if !IsTag(ref.Tag) {
			return ref, fmt.Errorf("tag %q: a tag is 1 to %d letters, digits, _, . and -, and does not begin with . or -", ref.Tag, tagBytesMax)
		}
	}
	if ref.Tag == "" && !pinned {
		ref.Tag = defaultTag
	}
	ref.Registry, ref.Repository = splitRegistry(rest)
	if !IsHost(ref.Registry) {
		return ref, fmt.Errorf("registry %q is not a host name", ref.Registry)
	}
	return ref, CheckRepository(ref.Repository)
}

// splitRegistry cuts the host off a name. Only a first part that can't be a
// user's name is a host: it has a dot or a port, is "localhost", or has capitals.
func splitRegistry(name string) (registry, repository string) {
	first, rest, ok := strings.Cut(name, "/")
	if !ok || !strings.ContainsAny(first, ".:") && first != "localhost" && first == strings.ToLower(first) {
		registry, repository = DefaultRegistry, name
	} else {
		registry, repository = first, rest
	}
	if registry == "index.docker.io" {
		registry = DefaultRegistry
	}
	if registry == DefaultRegistry && !strings.Contains(repository, "/") {
		repository = OfficialPrefix + repository
	}
	return registry, repository
}

// IsTag says whether a string is a valid tag.
func IsTag(tag string) bool {
	if tag == "" || len(tag) > tagBytesMax || tag[0] == '.' || tag[0] == '-' {
		return false
	}
	for _, c := range []byte(tag) {
		if !isLower(c) && !isDigit(c) && !isUpper(c) && c != '_' && c != '.' && c != '-' {
			return false
		}
	}
	return true
}

// IsHost accepts name[:port] and [ipv6][:port], loosely: what matters is
// that it is one harmless path element and that a dialer makes sense of it.
func IsHost(host string) bool {
	name, port, hasPort := host, "", false
	if end := strings.LastIndexByte(host, ']'); strings.HasPrefix(host, "[") && end > 1 {
		if strings.Trim(host[1:end], "0123456789abcdefABCDEF:.") != "" {
			return false
		}
		name, port, hasPort = "v6", strings.TrimPrefix(host[end+1:], ":"), host[end+1:] != ""
	} else if colon := strings.IndexByte(host, ':'); colon >= 0 {
		name, port, hasPort = host[:colon], host[colon+1:], true
	}
	if hasPort && (port == "" || len(port) > 5 || strings.Trim(port, "0123456789") != "") {
		return false
	}
	for label := range strings.SplitSeq(name, ".") {
		if label == "" || label[0] == '-' || label[len(label)-1] == '-' {
			return false
		}
		for _, c := range []byte(label) {
			if !isLower(c) && !isDigit(c) && !isUpper(c) && c != '-' {
				return false
			}
		}
	}
	return len(name) <= 253
}

// CheckRepository requires parts of lower-case letters and digits, joined by
// single dots, one or two underscores, or dashes.
func CheckRepository(repository string) error {
	if strings.TrimPrefix(repository, OfficialPrefix) == "" {
		return fmt.Errorf("a name is missing")
	}
	if len(repository) > repositoryBytesMax {
		return fmt.Errorf("the name has more than %d characters", repositoryBytesMax)
	}
	if repository != strings.ToLower(repository) {
		return suggest.Fix("names are lower case", fmt.Sprintf("try %s", strings.TrimPrefix(strings.ToLower(repository), OfficialPrefix)))
	}
	for part := range strings.SplitSeq(repository, "/") {
		if !validPart(part) {
			return fmt.Errorf("name part %q: letters and digits, joined by ., _, __ or -", part)
		}
	}
	return nil
}

func validPart(part string) bool {
	if part == "" || !isAlnum(part[0]) || !isAlnum(part[len(part)-1]) {
		return false
	}
	for i := 0; i < len(part); {
		if isAlnum(part[i]) {
			i++
			continue
		}
		end := i
		for !isAlnum(part[end]) {
			end++
		}
		joint := part[i:end]
		if joint != "." && joint != "_" && joint != "__" && strings.Trim(joint, "-") != "" {
			return false
		}
		i = end
	}
	return true
}

func isLower(c byte) bool { return 'a' <= c && c <= 'z' }
func isUpper(c byte) bool { return 'A' <= c && c <= 'Z' }
func isDigit(c byte) bool { return '0' <= c && c <= '9' }
func isAlnum(c byte) bool { return isLower(c) || isDigit(c) }

// CheckDigest requires sha256: and 64 lower-case hexadecimal digits.
func CheckDigest(s string) error {
	digits, ok := strings.CutPrefix(s, "sha256:")
	if !ok {
		return suggest.Fix(fmt.Sprintf("digest %q: unknown algorithm", s), "only sha256:… is supported")
	}
	if len(digits) != 64 || strings.Trim(digits, "0123456789abcdef") != "" {
		return fmt.Errorf("digest %q: sha256: is followed by 64 lower-case hexadecimal digits", s)
	}
	return nil
}

// Image says why what follows the flags can't be an image: neither its name nor a
// place such as oci:DIR.
func (r Reader) Image(s string) error {
	kind, _, place := strings.Cut(s, ":")
	switch {
	case r.open(s), place && (kind == "docker-archive" || kind == "oci-archive" || kind == "oci"):
		return nil
	case s == "":
		return suggest.Fix("it is empty", "name an image, such as docker.io/library/nginx:1.27")
	}
	_, err := ParseImage(s)
	if err != nil && !errors.As(err, new(*suggest.Error)) {
		return suggest.Fix(err.Error(), "name one such as docker.io/library/nginx:1.27")
	}
	return err
}
