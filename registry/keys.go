package registry

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api/apitypes"
	"github.com/clusterd/clusterd/unit"
)

// MachineID is a machine's identity: the 32 hexadecimal digits of machine-id(5).
type MachineID = apitypes.MachineID

// The keys that exist once, and the prefixes of those that exist many times.
// registry/store/etcd puts the cluster's own prefix before them.
const (
	ClusterKey         = "cluster/id"
	LeaderKey          = "leader"
	ClusterPrefix      = "cluster/"
	MembersPrefix      = "cluster/members/"
	LearnerKey         = "cluster/learner"
	MinVersionKey      = "cluster/floor"
	OperatorsPrefix    = "cluster/operators/"
	FormerPrefix       = "cluster/former/"
	FilesPrefix        = "files/"
	UnitsPrefix        = "units/"
	MachinesPrefix     = "machines/"
	AlivePrefix        = "alive/"
	SettingsPrefix     = "settings/"
	AssignmentsPrefix  = "assignments/"
	ObservedPrefix     = "observed/"
	PendingPrefix      = "pending/"
	TokensPrefix       = "tokens/"
	WebLinksPrefix     = "tokens/links/" // below tokens, which snapshots and restores leave out
	WebSessionsPrefix  = "tokens/sessions/"
	ReceiptKey         = "tokens/receipt"   // random text that identifies the API's latest transaction
	CanceledPrefix     = "tokens/canceled/" // receipts whose transactions must no longer be applied
	VolumesPrefix      = "volumes/"
	SecretsPrefix      = "secrets/"
	LossesPrefix       = "losses/"
	HostNamesPrefix    = "hostnames/"
	SetsPrefix         = "sets/"
	GrantsPrefix       = "grants/"
	VolumeOwnersPrefix = "owners/volumes/"
	DeployedPrefix     = "owners/deployed/"
	NetworksPrefix     = "networks/"
	TunnelsPrefix      = "tunnels/"
	DatasetsPrefix     = "datasets/"
	CopiesPrefix       = "copies/"
	LastClaimKey       = "owners/last"
	IngressKey         = "cluster/ingress"
	CertificatesPrefix = "certificates/"
	OrderLocksPrefix   = "certificates/locks/"
	SiteAuthorityKey   = "certificates/authority"
	ACMEAccountPrefix  = "certificates/account/"
	SiteHostsPrefix    = "certificates/hosts/"
)

func MemberKey(m MachineID) string   { return MembersPrefix + string(m) }
func OperatorKey(name string) string { return OperatorsPrefix + name }
func FileKey(h unit.Hash) string     { return FilesPrefix + string(h) }
func UnitKey(u unit.Name) string     { return UnitsPrefix + string(u) }
func MachineKey(m MachineID) string  { return MachinesPrefix + string(m) }
func AliveKey(m MachineID) string    { return AlivePrefix + string(m) }
func SettingsKey(m MachineID) string { return SettingsPrefix + string(m) + "/operator" }
func AwayKey(m MachineID) string     { return SettingsPrefix + string(m) + "/away" }
func RebootKey(m MachineID) string   { return SettingsPrefix + string(m) + "/reboot" }
func RemovedKey(m MachineID) string  { return SettingsPrefix + string(m) + "/removed" }
func PendingKey(u unit.Name) string  { return PendingPrefix + string(u) }
func TokenKey(sha256hex string) string {
	return TokensPrefix + sha256hex
}
func VolumesOf(m MachineID) string              { return VolumesPrefix + string(m) + "/" }
func VolumeKey(m MachineID, name string) string { return VolumesOf(m) + name }
func LossKey(m MachineID) string                { return LossesPrefix + string(m) }
func SecretKey(name string) string              { return SecretsPrefix + name }
func SealedKey(name string, revision uint64) string {
	return fmt.Sprintf("%s/%d", SecretKey(name), revision)
}
func AssignmentsOf(m MachineID) string { return AssignmentsPrefix + string(m) + "/" }
func AssignmentKey(m MachineID, u unit.Name) string {
	return AssignmentsOf(m) + string(u)
}
func ObservedOf(m MachineID) string { return ObservedPrefix + string(m) + "/" }
func ObservedKey(m MachineID, u unit.Name) string {
	return ObservedOf(m) + string(u)
}

func SetKey(set string) string          { return SetsPrefix + set }
func GrantKey(set string) string        { return GrantsPrefix + set }
func VolumeOwnerKey(name string) string { return VolumeOwnersPrefix + name }

// DeployedKey holds an Owner from the first time that a deployer gives a text to a unit of the set.
// It is never deleted, because histories and releases can bring such a text back.
func DeployedKey(set string) string { return DeployedPrefix + set }

// HostNameKey holds a KeptHostName.
func HostNameKey(u unit.Name) string { return HostNamesPrefix + string(u) }

// FormerKey holds a copy of the record under [RemovedKey] where every machine can read it.
func FormerKey(m MachineID) string { return FormerPrefix + string(m) }

// CutMachineUnit splits the part of an assignment's or observation's key that
// follows its prefix ("<machine>/<unit>").
func CutMachineUnit(rest string) (MachineID, unit.Name, bool) {
	m, u, ok := strings.Cut(rest, "/")
	return MachineID(m), unit.Name(u), ok && m != "" && u != ""
}

// Prefix is the range of all keys that begin with p, which must not be empty.
func Prefix(p string) Range {
	end := []byte(p)
	for i := len(end) - 1; i >= 0; i-- {
		if end[i] < 0xff {
			end[i]++
			return Range{From: p, To: string(end[:i+1])}
		}
	}
	panic("registry: no range of prefix " + p)
}

// Single is the range of one key.
func Single(key string) Range { return Range{From: key} }

// Everything is the range of all keys.
func Everything() Range { return Range{From: "\x00", To: "\xff"} }

// Name is what errors call a range.
func (r Range) Name() string {
	if r.To == "" {
		return r.From
	}
	return fmt.Sprintf("%q to %q", r.From, r.To)
}

// Contains says whether key lies in r.
func (r Range) Contains(key string) bool {
	if r.To == "" {
		return key == r.From
	}
	return r.From <= key && key < r.To
}

// Cut splits r where one kind of record ends and the next begins, so that no
// part has to hold all kinds.
func (r Range) Cut() []Range {
	kinds := []string{
		AlivePrefix, AssignmentsPrefix, CertificatesPrefix, ClusterPrefix, CopiesPrefix, DatasetsPrefix, FilesPrefix, FindingsPrefix, ImagesPrefix, LossesPrefix, MachinesPrefix, NetworksPrefix, ObservedPrefix,
		PendingPrefix, SecretsPrefix, SettingsPrefix, TokensPrefix, TunnelsPrefix, UnitsPrefix, VolumesPrefix,
	}
	return r.cutAt(slices.Values(kinds))
}

// SplitAfter splits the rest of r, after a first part from the key first to the key
// last was read. It guesses that the keys continue as they began: where those read
// had a letter or digit, others have the next one. Parts near those already read
// are just as small, and parts further on are larger. Their real size only shows
// when they are read.
func (r Range) SplitAfter(first, last string) []Range {
	rest := Range{From: last + "\x00", To: r.To}
	shared := 0
	for shared < len(first) && shared < len(last) && first[shared] == last[shared] {
		shared++
	}
	return rest.cutAt(func(yield func(string) bool) {
		for at := min(shared, len(last)-1); at >= 0; at-- {
			for next := int(last[at]) + 1; next <= 0xff; next++ {
				if (next == int(last[at])+1 || begins(byte(next), last[at])) && !yield(last[:at]+string([]byte{byte(next)})) {
					return
				}
			}
		}
	})
}

// begins says whether names are likely to go on with next where others have b.
func begins(next, b byte) bool {
	switch {
	case '0' <= next && next <= '9', 'a' <= next && next <= 'g': // 0 to f are digits, too
		return true
	case 'A' <= next && next <= 'Z':
		return b >= 'A' || next == 'A'
	case 'g' < next && next <= 'z'+1:
		return b >= 'a'
	}
	return false
}

// cutAt splits r at keys, which must be ascending. Keys outside r are skipped.
func (r Range) cutAt(keys func(func(string) bool)) []Range {
	var parts []Range
	for key := range keys {
		if r.To == "" || key >= r.To {
			break
		}
		if key > r.From {
			parts = append(parts, Range{From: r.From, To: key})
			r.From = key
		}
	}
	return append(parts, r)
}
