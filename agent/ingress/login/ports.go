package login

import (
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// includesMax bounds the depth of Include, which may form a loop.
const includesMax = 4

var (
	// configs are the files of sshd itself, also of a second one.
	configs = [...]string{"etc/ssh/sshd_config*", "etc/ssh/sshd_config.d/*", "usr/etc/ssh/sshd_config"}
	// launchers are the files that give sshd or Dropbear a socket or a command line.
	launchers = [...]string{
		"etc/systemd/system/ssh*.s*", "etc/systemd/system/ssh*.d/*.conf",
		"etc/systemd/system/dropbear*.s*", "etc/systemd/system/dropbear*.d/*.conf",
		"etc/default/ssh", "etc/sysconfig/sshd", "etc/default/dropbear", "etc/sysconfig/dropbear",
	}
)

// These match in one line. The group of the first two is a port.
var (
	configPort   = lazy.Regexp(`(?i)^(?:Port[\s=]+"?|ListenAddress[\s=]+"?(?:\[\S*\]|[^\s:]+):)(\d+)\b`)
	launcherPort = lazy.Regexp(`(?:^ListenStream\s*=\s*|^DROPBEAR_PORT="?|[\s"'=]-p\s*|-o\s*Port=)(?:\S*:)?(\d+)\b`)
	include      = lazy.Regexp(`(?i)^Include[\s=]+(.*)`)
)

// Ports returns the login ports of the machine with this root directory, sorted.
func Ports(root fs.FS) []uint16 {
	ports := appendConfigured([]uint16{usualPort}, root, configs[:], includesMax)
	for _, line := range linesOf(root, launchers[:]) {
		ports = appendPorts(ports, launcherPort().FindAllStringSubmatch(line, -1))
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

func appendConfigured(ports []uint16, root fs.FS, patterns []string, depth int) []uint16 {
	for _, line := range linesOf(root, patterns) {
		ports = appendPorts(ports, configPort().FindAllStringSubmatch(line, -1))
		match := include().FindStringSubmatch(line)
		if match == nil || depth == 0 {
			continue
		}
		for pattern := range strings.FieldsSeq(strings.ReplaceAll(match[1], `"`, "")) {
			if !path.IsAbs(pattern) {
				pattern = "/etc/ssh/" + pattern
			}
			ports = appendConfigured(ports, root, []string{path.Clean(pattern)[1:]}, depth-1)
		}
	}
	return ports
}

// linesOf returns the lines of some files, without comments and indentation.
func linesOf(root fs.FS, patterns []string) (lines []string) {
	for _, pattern := range patterns {
		names, _ := fs.Glob(root, pattern) // a bad pattern matches nothing for sshd either
		for _, name := range names {
			if isLeftOver(name) {
				continue
			}
			text, _ := fs.ReadFile(root, name) // sshd can't read it either
			for line := range strings.Lines(string(text)) {
				if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
					lines = append(lines, line)
				}
			}
		}
	}
	return lines
}

// isLeftOver reports whether a file is a copy of sshd_config, as an editor or a package leaves them.
func isLeftOver(name string) bool {
	suffix, isConfig := strings.CutPrefix(path.Base(name), "sshd_config")
	return isConfig && strings.ContainsAny(suffix, ".~") && !strings.HasSuffix(suffix, ".conf")
}

func appendPorts(ports []uint16, matches [][]string) []uint16 {
	for _, match := range matches {
		if port, err := strconv.ParseUint(match[1], 10, 16); err == nil {
			ports = append(ports, uint16(port))
		}
	}
	return ports
}
