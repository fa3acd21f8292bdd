package apporigin

import (
	"net/url"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// remoteIn returns the URL of the remote "origin" in the text of a git configuration, or else that of
// its first remote.
func remoteIn(config string) (first string) {
	section := ""
	for line := range strings.Lines(config) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "[") {
			section = line
			continue
		}
		key, value, _ := strings.Cut(line, "=")
		if !strings.HasPrefix(section, "[remote ") || !strings.EqualFold(strings.TrimSpace(key), "url") {
			continue
		}
		value = strings.Trim(strings.TrimSpace(value), `"`)
		if strings.HasPrefix(section, `[remote "origin"]`) {
			return value
		}
		if first == "" {
			first = value
		}
	}
	return first
}

// normalRemote reduces a remote's URL to its host and path. It is empty for a URL that is not
// understood, since any part of that may be a password. A relative path begins at top.
func normalRemote(remote, top string) string {
	host, where, hasColon := strings.Cut(remote, ":")
	switch {
	case remote == "", strings.HasPrefix(where, ":"): // a helper program with its arguments
		return ""
	case strings.HasPrefix(where, "//"):
		parsed, err := url.Parse(remote)
		// An unescaped /, ? or # in a password ends the host early, and leaves the @ behind it.
		if err != nil || strings.Contains(parsed.Path+parsed.RawQuery+parsed.Fragment, "@") {
			return ""
		}
		host = parsed.Hostname()
		where = parsed.Path
	case hasColon && !strings.Contains(host, "/"): // as for scp: user@host:path
		host = host[strings.LastIndex(host, "@")+1:]
		if strings.Contains(where, "@") {
			return ""
		}
	case filepath.IsAbs(remote):
		host = ""
		where = remote
	default:
		host = ""
		where = filepath.Join(top, remote)
	}
	where = strings.TrimSuffix(path.Clean("/"+where), ".git")
	return strings.ToLower(host) + strings.TrimSuffix(where, "/")
}

func isOnServer(remote string) bool { return remote != "" && !strings.HasPrefix(remote, "/") }

// protocolWords are parts of a path that a hosting service has for only one of ssh and https.
var protocolWords = []string{"_git", "v3", "scm", "~"}

// isSameRemote reports whether two normal remotes name one repository. An owner and a name are enough,
// because the host differs with an alias of ssh and for a mirror.
func isSameRemote(a, b string) bool {
	split := func(remote string) (host string, parts []string) {
		parts = strings.Split(strings.ToLower(remote), "/")
		return parts[0], slices.DeleteFunc(parts[1:], func(part string) bool { return slices.Contains(protocolWords, part) })
	}
	hostA, partsA := split(a)
	hostB, partsB := split(b)
	shared := min(len(partsA), len(partsB))
	if shared == 0 || !slices.Equal(partsA[len(partsA)-shared:], partsB[len(partsB)-shared:]) {
		return false
	}
	return shared > 1 || hostA == hostB
}
