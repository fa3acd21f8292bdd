package convert

import (
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// defaultPrivileges gives a service with the machine's user IDs what docker grants by default, and
// nsrun only on request. Where that is not possible, it says so.
func (s *service) defaultPrivileges() {
	isHost := func(key string) bool { return s.p.Networks[key].Name == "host" }
	onHost := s.NetworkMode == "host" || slices.ContainsFunc(slices.Collect(maps.Keys(s.Networks)), isHost)
	wantsRaw := !namesCapability(s.CapDrop, "NET_RAW")
	wantsSetuid := securityOption(&s.ServiceConfig, "no-new-privileges") == ""
	if onHost || s.UserNSMode == "host" {
		if wantsRaw && !namesCapability(s.CapAdd, "NET_RAW") {
			s.flags(s.place, "cap-add=NET_RAW")
			if onHost {
				s.p.decide("access", "%s has raw sockets (NET_RAW) on the machine's network, as in docker; to forbid that, add cap_drop: [NET_RAW]", s.Name)
			}
		}
		if wantsSetuid {
			s.flags(s.place, "security-opt=no-new-privileges=false")
			s.p.decide("access", "setuid programs of %s can become the machine's root, as in docker; to forbid that, add security_opt: [no-new-privileges]", s.Name)
		}
		return
	}
	profile := securityOption(&s.ServiceConfig, "seccomp")
	if wantsSetuid && profile != "" && !strings.HasSuffix(profile, "unconfined") {
		s.p.warn(s.item("security_opt", profile), "with its own profile, setuid programs such as sudo gain no privileges", "add no-new-privileges:false to allow that, or no-new-privileges:true")
	}
	switch _, owner, joins := strings.Cut(s.NetworkMode, ":"); {
	case !joins:
	case namesCapability(s.CapAdd, "NET_ADMIN") || namesCapability(s.CapAdd, "NET_RAW"):
		s.p.warn(s.at("cap_add"), "NET_ADMIN and NET_RAW have no effect on the network of "+owner, "let that service join this one's network instead, or add userns_mode: host")
	case wantsRaw:
		s.p.decide("network", "%s has no raw sockets (NET_RAW), since its network belongs to %s", s.Name, owner)
	}
}

func namesCapability(list []string, name string) bool {
	return slices.ContainsFunc(list, func(c string) bool {
		c = strings.TrimPrefix(strings.ToUpper(c), "CAP_")
		return c == name || c == "ALL"
	})
}

// securityOption returns the item of security_opt with a name; empty if there is none.
func securityOption(s *types.ServiceConfig, name string) string {
	for _, option := range s.SecurityOpt {
		if strings.HasPrefix(option, name) {
			return option
		}
	}
	return ""
}
