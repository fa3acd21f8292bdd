package login

import (
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"

	"github.com/clusterd/clusterd/agent/atomicfile"
)

// usualPort counts on every machine, even without sshd: somebody may install it.
const usualPort = 22

// factsFile is in the directory of the relay, which the proxy can read.
const factsFile = "login.json"

// Facts are what the proxy must know of its machine.
type Facts struct {
	Ports []uint16 `json:"ports"` // sorted
	// IsDiverted says that the ingress has floating addresses, at which a route can have these ports.
	IsDiverted bool `json:"isDiverted,omitempty"`
}

// Write gives the facts to the proxy.
func (f Facts) Write(dir string) error {
	text, _ := json.Marshal(f) // it has no type that fails
	return atomicfile.WritePublic(filepath.Join(dir, factsFile), text)
}

// Read returns the facts that clusterd has written. Without any, only port 22 is kept free.
func Read(dir string) Facts {
	var f Facts
	if text, err := os.ReadFile(filepath.Join(dir, factsFile)); err != nil || json.Unmarshal(text, &f) != nil {
		return Facts{Ports: []uint16{usualPort}}
	}
	return f
}

// source is files that may name a port, in the first group of line.
type source struct {
	patterns []string
	line     string
}

var sources = [...]source{
	{
		[]string{"etc/ssh/sshd_config", "etc/ssh/sshd_config.d/*", "usr/etc/ssh/sshd_config"},
		`(?im)^\s*(?:Port[\s=]+"?|ListenAddress[\s=]+"?(?:\[\S*\]|[^\s:]+):)(\d+)\b`,
	},
	{
		[]string{"etc/systemd/system/ssh*.socket", "etc/systemd/system/ssh*.socket.d/*.conf"},
		`(?m)^\s*ListenStream\s*=\s*(?:\S*:)?(\d+)\s*$`,
	},
	{
		[]string{"etc/default/ssh", "etc/sysconfig/sshd", "etc/default/dropbear", "etc/sysconfig/dropbear"},
		`(?m)^\s*(?:DROPBEAR_PORT="?|\w+=.*(?:-p\s*|-o\s*Port=))(\d+)\b`,
	},
}

// Ports returns the login ports of the machine with this root directory, sorted.
func Ports(root fs.FS) []uint16 {
	ports := []uint16{usualPort}
	for _, s := range sources {
		line := regexp.MustCompile(s.line)
		for _, pattern := range s.patterns {
			names, _ := fs.Glob(root, pattern) // only a bad pattern fails
			for _, name := range names {
				text, _ := fs.ReadFile(root, name) // sshd can't read it either
				ports = appendPorts(ports, line.FindAllSubmatch(text, -1))
			}
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

func appendPorts(ports []uint16, matches [][][]byte) []uint16 {
	for _, match := range matches {
		if port, err := strconv.ParseUint(string(match[1]), 10, 16); err == nil {
			ports = append(ports, uint16(port))
		}
	}
	return ports
}
