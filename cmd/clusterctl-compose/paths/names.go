package paths

import (
	"crypto/sha256"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/internal/compose"
)

var (
	plain = regexp.MustCompile(`^[\w-]+(?:/[\w-]+)*$`)
	odd   = regexp.MustCompile(`[^\w-]+`)
)

// Slug turns a path into a part of a name. Two paths never get the same one. Volumes are named by
// it, so a change would part them from their data.
func Slug(name string) string {
	const bytesMax = 80
	if plain.MatchString(name) && len(name) <= bytesMax {
		return strings.ReplaceAll(name, "/", ".")
	}
	words := strings.Trim(odd.ReplaceAllString(name, "."), ".")
	sum := sha256.Sum256([]byte(name))
	return fmt.Sprintf("%s..%x", words[max(0, len(words)-bytesMax):], sum[:4])
}

// isConfiguration guesses, by the names on both sides, that a directory is only read.
func isConfiguration(name, target string) bool {
	const writtenDirs = "/etc/letsencrypt/ /etc/pihole/ /etc/gitlab/ /etc/wireguard/ /etc/openvpn/ /config/"
	const readDirs = "/etc/ /usr/local/etc/ /usr/share/ /usr/src/ /docker-entrypoint"
	const sourceNames = "src app code static public templates scripts init initdb migrations sql " +
		"provisioning dashboards"
	if isBelow(target, writtenDirs) || isCalledData(name, target) {
		return false
	}
	isInPlace := strings.HasSuffix(target, ".d") || isBelow(target, readDirs)
	return name == "." || isInPlace || isNamed(name, target, sourceNames)
}

// isCalledData reports whether the names on either side say that a directory has a program's data.
func isCalledData(name, target string) bool {
	const dataNames = "data db database storage uploads logs log backup backups cache media state letsencrypt acme"
	return isBelow(target, "/var/lib/ /var/log/ /data/") || isNamed(name, target, dataNames)
}

func isBelow(target, dirs string) bool {
	return slices.ContainsFunc(strings.Fields(dirs), func(dir string) bool { return strings.HasPrefix(target+"/", dir) })
}

func isNamed(name, target, words string) bool {
	all := strings.Fields(words)
	return slices.Contains(all, path.Base(name)) || slices.Contains(all, path.Base(target))
}

// IsForExchange guesses that people fetch files from a directory.
func IsForExchange(name string) bool {
	return slices.Contains(strings.Fields("backup dump export output out download report result"), strings.TrimSuffix(path.Base(name), "s"))
}

// IsOwnConfiguration guesses that a path below /etc is an application's directory. A directory in
// the place of one of the system's files would harm the machine.
func IsOwnConfiguration(source string) bool {
	const files = "localtime timezone hosts hostname passwd group shadow gshadow machine-id os-release lsb-release fstab mtab crontab sudoers environment nologin exports"
	base := strings.TrimSuffix(path.Base(source), ".d")
	return !strings.Contains(base, ".") && !slices.Contains(strings.Fields(files), base)
}

// isData says whether programs write files of this name.
func isData(name string) bool {
	return slices.Contains(strings.Fields(".db .sqlite .sqlite3 .log .rdb .aof .pid"), path.Ext(name)) || slices.Contains([]string{"acme.json", "PG_VERSION"}, path.Base(name))
}

// isEnvFile says whether a file is named like one with variables, and is no example of one.
func isEnvFile(name string) bool {
	return strings.HasPrefix(path.Base(name)+".", ".env.") && !slices.Contains(strings.Fields(".example .sample .template .dist"), path.Ext(name))
}

// hasContent says that a file does more than keep its directory in git.
func hasContent(f compose.File) bool {
	return len(f.Content) > 0 && !slices.Contains([]string{".gitkeep", ".gitignore", ".keep"}, path.Base(f.Path))
}
