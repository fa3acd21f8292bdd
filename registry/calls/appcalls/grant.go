// This file declares the API calls with which an admin gives ports, volumes, secrets and hosts to a
// set of units and limits its memory and CPU, and computes with ranges of ports.
//
// Package registry/server/grants answers the calls. The limits are a rule of engine/placement.

package appcalls

import (
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// The calls about grants.
var (
	ListGrantsCall = rpc.Call[api.None, GrantList]{Method: "GET", Path: "/grants",
		Allow:   api.ForViewers | api.ForDeployers,
		Summary: "The ports, volumes, secrets, hosts, addresses and limits of applications"}
	AddGrantCall = rpc.Call[Grant, GrantResult]{Method: "POST", Path: "/grants", Allow: api.ForAdmins,
		Audit: "grant added", Summary: "Give ports, volumes, secrets, hosts and addresses to an application, and set its limits"}
	RemoveGrantCall = rpc.Call[GrantRemoval, GrantResult]{Method: "POST", Path: "/grants/remove", Allow: api.ForAdmins,
		Audit: "grant removed", Summary: "Take ports, volumes, secrets, hosts and addresses from an application, and remove its limits"}
)

// GrantNamesMax is how many volumes and secrets one call may name together, and likewise how many
// hosts and addresses. They change in one transaction.
const GrantNamesMax = 100

// GrantItems are what one set at most can have.
type GrantItems struct {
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
	GrantItems
	// MemoryBytes and CPUMillis limit all placed units of the set together; 0: no limit.
	MemoryBytes uint64 `json:"memoryBytes,omitempty"`
	CPUMillis   uint64 `json:"cpuMillis,omitempty"` // thousandths of a CPU
	Policy
	// Used is only in a list, for a set that has deployers or a limit on its storage.
	Used *GrantUsage `json:"used,omitempty"`
}

// GrantRemoval is what is taken from a set.
type GrantRemoval struct {
	Set string `json:"set"`
	GrantItems
	MemoryLimit bool `json:"memoryLimit,omitempty"`
	CPULimit    bool `json:"cpuLimit,omitempty"`
	// Policy has the items to remove from its lists. Any other setting is removed if it is not zero here.
	Policy
}

// GrantResult is the answer to a change.
type GrantResult struct {
	Grant   Grant `json:"grant"`   // all that the set has now
	Changed bool  `json:"changed"` // false if it had that already
	// Warnings are consequences that the admin should know, such as the units that still use
	// a port that was taken back.
	Warnings []string `json:"warnings,omitempty"`
}

// GrantList has the sets that have a grant, or own a volume or a secret, sorted.
type GrantList struct {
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
