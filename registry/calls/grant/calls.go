package grant

import (
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// The calls about grants.
var (
	ListCall = rpc.Call[api.None, List]{Method: "GET", Path: "/grants", Allow: api.ForViewers | api.ForDeployers,
		Summary: "The ports, volumes, secrets, hosts, addresses and limits of sets"}
	AddCall = rpc.Call[Grant, Result]{Method: "POST", Path: "/grants", Allow: api.ForAdmins,
		Audit: "grant added", Summary: "Give ports, volumes, secrets, hosts and addresses to a set, and set its limits"}
	RemoveCall = rpc.Call[Removal, Result]{Method: "POST", Path: "/grants/remove", Allow: api.ForAdmins,
		Audit: "grant removed", Summary: "Take ports, volumes, secrets, hosts and addresses from a set, and remove its limits"}
)

// NamesMax is how many volumes and secrets one call may name together, and likewise how many
// hosts and addresses. They change in one transaction.
const NamesMax = 100

// Items are what one set at most can have.
type Items struct {
	Ports   []string `json:"ports"` // such as 8080/tcp or 9000-9010/udp; without a protocol, tcp
	Volumes []string `json:"volumes"`
	Secrets []string `json:"secrets"`
	// Hosts are host names for Route=. A wildcard such as *.example.org covers all names below it.
	Hosts     []string `json:"hosts,omitempty"`
	Addresses []string `json:"addresses,omitempty"` // floating, without a prefix length
}

// Grant is what a set has. In a request it is what the set gets in addition, and a limit of 0
// stays as it is.
type Grant struct {
	Set string `json:"set"`
	Items
	// MemoryBytes and CPUMillis limit all placed units of the set together; 0: no limit.
	MemoryBytes uint64 `json:"memoryBytes,omitempty"`
	CPUMillis   uint64 `json:"cpuMillis,omitempty"` // thousandths of a CPU
	Policy
	// Used is only in a list, for a set that has deployers or a limit on its storage.
	Used *Usage `json:"used,omitempty"`
}

// Removal is what is taken from a set.
type Removal struct {
	Set string `json:"set"`
	Items
	MemoryLimit bool `json:"memoryLimit,omitempty"`
	CPULimit    bool `json:"cpuLimit,omitempty"`
	// Policy has the items to remove from its lists. Any other setting is removed if it is not zero here.
	Policy
}

// Result is the answer to a change.
type Result struct {
	Grant   Grant `json:"grant"`   // all that the set has now
	Changed bool  `json:"changed"` // false if it had that already
	// Warnings are consequences that the admin should know, such as the units that still use
	// a port that was taken back.
	Warnings []string `json:"warnings,omitempty"`
}

// List has the sets that have a grant, or own a volume or a secret, sorted.
type List struct {
	Grants []Grant       `json:"grants"`
	Stale  time.Duration `json:"staleNanoseconds,omitempty"`
}

// CPUsText writes thousandths of a CPU as a number of CPUs.
func CPUsText(millis uint64) string { return strconv.FormatFloat(float64(millis)/1000, 'f', -1, 64) }

// Quoted writes a host name or an address for a shell's command line.
func Quoted(text string) string {
	if strings.Contains(text, "*") {
		return "'" + text + "'"
	}
	return text
}
