package unitfile

import (
	"strings"

	"github.com/clusterd/clusterd/unit/lib/lazy"
)

var (
	// One bind mount becomes up to three lines, and each is refused.
	refusedPath = lazy.Regexp(`^a deployer may not (mount .*, a path of the machine;|use (HostPath|RequiresMountsFor)=)`)
	refusedKey  = lazy.Regexp(`^a deployer may not use \w+= in \[[\w-]+\]|^this line sets \w+= in \[\w+\], which a deployer may not use`)
)

// inComposeTerms rewords a deployer's refusal for a reader who has never seen the unit. The place
// before it names the key of the compose file.
func inComposeTerms(message string) string {
	if refusedPath().MatchString(message) {
		return "a deployer may not mount a path of the machine; use a named volume, or a path in the project such as ./data"
	}
	return strings.NewReplacer(
		"UserNS=auto in [Container]", "userns_mode: auto",
		"with UserNS=", "with userns_mode: ",
		"UserNS=auto", "userns_mode: auto",
		"may not use Network=", "may not use the network ",
		"name a .network file of the application, write none, or leave it out for the default bridge", "use a network of the project, or network_mode: none",
		"may not choose addresses: Network=", "may not choose addresses: ",
		"keep only the option alias=", "remove ipv4_address, ipv6_address and mac_address, and use the service's name",
		"use the key for that flag; see clusterctl help nsrun-flags", "leave it out",
	).Replace(refusedKey().ReplaceAllString(message, "a deployer may not use it"))
}
