package registry

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// EffectiveMetadata is a machine's metadata in force: what it says of itself,
// without what operators removed, with what they set; its host name is always
// there. Either argument may be nil; the result is the caller's.
func EffectiveMetadata(m *Machine, s *Settings) map[string]string {
	all := map[string]string{}
	maps.Copy(all, m.GetMetadata())
	for _, key := range s.GetMetadataRemoved() {
		delete(all, key)
	}
	maps.Copy(all, s.GetMetadata())
	all["hostname"] = m.GetHostname()
	return all
}

// betweenPairs matches a comma that is followed by another key; other commas are
// part of a value.
var betweenPairs = lazy.Regexp(`,([^\s,=]+=)`)

// MetadataPairs are the pairs of key and value in one word, in fleet's form:
// region=eu,disk=ssd.
func MetadataPairs(word string) []string {
	return strings.Split(betweenPairs().ReplaceAllString(word, "\n$1"), "\n")
}

// MemberDown says that etcd waits for a member on a machine that runs: that one is sick, is being
// replaced, or doesn't vote yet. member is the record of it, and nil if there is none.
func MemberDown(m *Machine, member *Member) bool {
	if member == nil {
		return m.GetMemberLost() != 0
	}
	return !member.GetPromoted() || m.GetMemberFault() != ""
}

// VolumeUsersMax is how many units a volume's record names.
const VolumeUsersMax = 8

// The keys of a machine's facts. Units may ask for them in MachineMetadata=, as
// for metadata.
const (
	FactArch    = "arch"        // the processors, in Go's words: amd64, arm64
	FactKernel  = "kernel"      // its release, such as 6.1.0-18-amd64
	FactSystemd = "systemd"     // the version of systemd, as it reports it
	FactOS      = "os"          // the distribution and its version, such as debian-12
	FactFencing = "fencing"     // what it promises of units with Fencing=lease: see Fencing; units can't ask for it
	FactPool    = "volume-pool" // the file system that it has for replicated volumes
	// FactNoCarrier lists its own addresses, with spaces between them, whose links have no carrier.
	FactNoCarrier = "no-carrier"
	// FactProxyDown says why an ingress machine serves no visitor.
	FactProxyDown = "proxy-down"
	// FactSubPaths is "yes" where containers can mount subpaths of volumes.
	FactSubPaths = "volume-subpaths"
	// FactLimits is "yes" where a pool enforces DataMax=.
	FactLimits = "volume-limits"
	// FactOneOffs is "yes" where the container of a one-off unit waits for its client.
	FactOneOffs = "one-offs"
	// FactRouteOptions is "yes" where clusterd knows the options of Route=.
	FactRouteOptions = "route-options"
	// FactRouteConfirm is "yes" where clusterd knows confirm= in Route=.
	FactRouteConfirm = "route-confirm"
	// FactKeptRules lists the patterns, with spaces between them, for which a machine keeps rules for
	// signatures that a restore has taken from the cluster.
	FactKeptRules = "kept-trust-rules"
)

// IsFact says whether a key names a fact, which operators can't change.
func IsFact(key string) bool {
	switch key {
	case FactArch, FactKernel, FactSystemd, FactOS, FactPool, FactSubPaths, FactLimits, FactRouteOptions, FactRouteConfirm, FactOneOffs:
		return true
	}
	return false
}

// Selectable is what units may ask of a machine in MachineMetadata=: its
// metadata in force, and those of its facts that its metadata doesn't name. For
// systemd's version it has only the leading number. Either argument may be nil;
// the result is the caller's.
func Selectable(m *Machine, s *Settings) map[string]string {
	all := EffectiveMetadata(m, s)
	for _, key := range [...]string{FactArch, FactKernel, FactSystemd, FactOS, FactPool, FactSubPaths, FactLimits, FactRouteOptions, FactRouteConfirm, FactOneOffs} {
		fact := m.GetFacts()[key]
		if n := SystemdNumber(fact); key == FactSystemd && n > 0 {
			fact = strconv.Itoa(n)
		}
		if _, said := all[key]; fact != "" && !said {
			all[key] = fact
		}
	}
	return all
}

// MetadataControl is "yes" in placement for control machines, and absent for others. It follows the
// records of members, so a machine can't claim it.
const MetadataControl = "clusterd.control"

// WithControl returns metadata with or without [MetadataControl]. It does not change its argument.
func WithControl(metadata map[string]string, control bool) map[string]string {
	if _, has := metadata[MetadataControl]; !has && !control {
		return metadata
	}
	all := map[string]string{}
	maps.Copy(all, metadata)
	if delete(all, MetadataControl); control {
		all[MetadataControl] = "yes"
	}
	return all
}

// SystemdNumber is the number that a version such as "252.38-1~deb12u1" begins
// with; 0 when there is none.
func SystemdNumber(version string) int {
	digits := strings.IndexFunc(version+" ", func(c rune) bool { return c < '0' || c > '9' })
	n, _ := strconv.Atoi(version[:digits])
	return n
}

// Fencing is what a machine promises of its units with Fencing=lease. It says so in the
// fact [FactFencing]; a machine without that fact promises nothing.
type Fencing struct {
	// Within is how long after its lease ran out they have surely ended.
	Within time.Duration
	// Away is how much longer that takes after its clusterd was stopped: the units keep
	// running then.
	Away time.Duration
}

func (f Fencing) String() string { return fmt.Sprintf("within %v, away %v", f.Within, f.Away) }

// FencingOf returns what a machine promises; false when it promises nothing.
func FencingOf(m *Machine) (Fencing, bool) {
	var within, away string
	if n, _ := fmt.Sscanf(m.GetFacts()[FactFencing], "within %s away %s", &within, &away); n != 2 {
		return Fencing{}, false
	}
	var f Fencing
	var err error
	if f.Within, err = time.ParseDuration(within[:len(within)-1]); err != nil || f.Within <= 0 {
		return Fencing{}, false
	}
	if f.Away, err = time.ParseDuration(away); err != nil || f.Away < 0 {
		return Fencing{}, false
	}
	return f, true
}

// LeavesToReboot says whether units are to leave a machine because it is about to be
// rebooted. boot is the one that it is in; empty while it is missing.
func LeavesToReboot(r *Reboot, boot string) bool {
	turn := r.GetPhase() == RebootPhase_REBOOT_LEAVING || r.GetPhase() == RebootPhase_REBOOT_DOWN
	return turn && r.GetFailed() == "" && (boot == "" || boot == r.GetIncarnation())
}
