package run

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ImagePattern matches names of images: HOST/NAME in lower case, where * stands for any
// characters of a part and ** for any at all.
type ImagePattern string

// ParseImagePattern reads HOST or HOST/NAME, and refuses a pattern that no image's name can match.
func ParseImagePattern(text string) (ImagePattern, error) {
	text = strings.ToLower(strings.TrimPrefix(text, "docker://"))
	if scheme, rest, ok := strings.Cut(text, "://"); ok {
		return "", fmt.Errorf("it is written without %s://; try %s", scheme, rest)
	}
	text, _, pinned := strings.Cut(text, "@")
	for _, c := range text {
		if !IsTag("x"+string(c)) && !strings.ContainsRune("*/:[]", c) {
			return "", fmt.Errorf("%q can't be part of an image's name; write HOST or HOST/NAME, with * or **", c)
		}
	}
	host, name, hasName := strings.Cut(text, "/")
	if err := checkHostPattern(host, hasName); err != nil {
		return "", err
	}
	host = canonicalHost(host)
	untagged, _, tagged := strings.Cut(name, ":")
	switch {
	case pinned || tagged:
		return "", fmt.Errorf("a pattern applies to all tags and digests of a name; write %s", strings.TrimSuffix(host+"/"+untagged, "/"))
	case !hasName:
		return ImagePattern(host + "/**"), nil
	case name == "" || strings.HasSuffix(name, "/") || host == DefaultRegistry && name+"/" == OfficialPrefix:
		return "", fmt.Errorf("write HOST or HOST/NAME; for all images below it, %s/**", strings.TrimRight(text, "/"))
	}
	return ImagePattern(host + "/" + name), CheckRepository(strings.ReplaceAll(name, "*", "0"))
}

// checkHostPattern refuses what is no registry. With no /NAME after it, HOST:PORT may be an
// image's NAME:TAG instead, which is guessed from the port.
func checkHostPattern(host string, hasName bool) error {
	name, port, hasPort := strings.Cut(host, ":")
	dotless := !strings.ContainsAny(name, ".*[") && name != "localhost"
	likeTag := !hasName && len(port) < len("443") && port != "80" && port != "*" // such as postgres:16
	switch {
	case host == "":
		return errors.New("write HOST or HOST/NAME, with * or **")
	case strings.Contains(host, "**"): // it may reach into the name
		return nil
	case dotless && (!hasPort || likeTag), !IsHost(strings.ReplaceAll(host, "*", "0")):
		return fmt.Errorf("%s is not a registry; docker's is docker.io, and busybox docker.io/library/busybox", host)
	}
	return nil
}

// canonicalHost is the one spelling of all names that lead to the same registry.
func canonicalHost(host string) string {
	host = strings.TrimSuffix(strings.ToLower(host), ":443")
	if host == "index."+DefaultRegistry || host == "registry-1."+DefaultRegistry {
		return DefaultRegistry
	}
	return host
}

// Matches says whether p fits one of the ways to write an image's name.
func (p ImagePattern) Matches(ref Image) bool {
	host := canonicalHost(ref.Registry)
	names := []string{strings.ToLower(ref.Registry) + "/" + ref.Repository, host + "/" + ref.Repository}
	if short := strings.TrimPrefix(ref.Repository, OfficialPrefix); host == DefaultRegistry && !strings.Contains(short, "/") {
		names = append(names, host+"/"+short, host+"/"+OfficialPrefix+short)
	}
	return slices.ContainsFunc(names, func(name string) bool { return glob(string(p), name) })
}

// glob matches * against anything but a slash and ** against anything.
func glob(pattern, s string) bool {
	star := strings.IndexByte(pattern, '*')
	if star < 0 {
		return pattern == s
	}
	if !strings.HasPrefix(s, pattern[:star]) {
		return false
	}
	rest, deep := strings.CutPrefix(pattern[star:], "**")
	if !deep {
		rest = pattern[star+1:]
	}
	for s = s[star:]; ; s = s[1:] {
		if glob(rest, s) {
			return true
		}
		if s == "" || !deep && s[0] == '/' {
			return false
		}
	}
}
