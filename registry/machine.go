package registry

import (
	"maps"
	"regexp"
	"strings"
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
var betweenPairs = regexp.MustCompile(`,([^\s,=]+=)`)

// MetadataPairs are the pairs of key and value in one word, in fleet's form:
// region=eu,disk=ssd.
func MetadataPairs(word string) []string {
	return strings.Split(betweenPairs.ReplaceAllString(word, "\n$1"), "\n")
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

// Serves says whether a unit does what it is for, as its machine sees it: it is
// active, and healthy if that is checked.
func (o *Observed) Serves() bool {
	up := o.Active == "active" || o.Active == "reloading" || o.Active == "refreshing"
	return up && (o.Health == "" || o.Health == "healthy")
}
