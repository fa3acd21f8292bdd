package image

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/run"
)

// pattern matches names of images: HOST/NAME in lower case, where * stands for any
// characters of a part and ** for any at all.
type pattern string

// parsePattern reads HOST or HOST/NAME, and refuses a pattern that no image's name can match.
func parsePattern(text string) (pattern, error) {
	text = strings.ToLower(strings.TrimPrefix(text, "docker://"))
	if scheme, rest, ok := strings.Cut(text, "://"); ok {
		return "", fmt.Errorf("it is written without %s://; try %s", scheme, rest)
	}
	text, _, pinned := strings.Cut(text, "@")
	for _, c := range text {
		if !run.IsTag("x"+string(c)) && !strings.ContainsRune("*/:[]", c) {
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
		return pattern(host + "/**"), nil
	case name == "" || strings.HasSuffix(name, "/") || host == defaultRegistry && name+"/" == officialPrefix:
		return "", fmt.Errorf("write HOST or HOST/NAME; for all images below it, %s/**", strings.TrimRight(text, "/"))
	}
	return pattern(host + "/" + name), run.CheckRepository(strings.ReplaceAll(name, "*", "0"))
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
	case dotless && (!hasPort || likeTag), !run.IsHost(strings.ReplaceAll(host, "*", "0")):
		return fmt.Errorf("%s is not a registry; docker's is docker.io, and busybox docker.io/library/busybox", host)
	}
	return nil
}

// canonicalHost is the one spelling of all names that lead to the same registry.
func canonicalHost(host string) string {
	host = strings.TrimSuffix(strings.ToLower(host), ":443")
	if host == "index."+defaultRegistry || host == "registry-1."+defaultRegistry {
		return defaultRegistry
	}
	return host
}

// matches says whether p fits one of the ways to write ref's name.
func (p pattern) matches(ref Reference) bool {
	host := canonicalHost(ref.Registry)
	names := []string{strings.ToLower(ref.Registry) + "/" + ref.Repository, host + "/" + ref.Repository}
	if short := strings.TrimPrefix(ref.Repository, officialPrefix); host == defaultRegistry && !strings.Contains(short, "/") {
		names = append(names, host+"/"+short, host+"/"+officialPrefix+short)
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
