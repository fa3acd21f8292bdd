package login

import (
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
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
	// LacksRule says that a route needs the rule for that, and its service has been failing.
	LacksRule bool `json:"lacksRule,omitempty"`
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
