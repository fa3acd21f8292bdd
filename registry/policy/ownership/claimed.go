package ownership

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/confine"
)

// HasDeployers says whether a deployer has changed a set, or has a certificate for it.
func HasDeployers(view registry.View, set string) bool {
	for rec := range view.Range(registry.Prefix(registry.OperatorsPrefix)) {
		person, _ := registry.Decode[registry.Operator](rec) // one that can't be read admits nobody
		for _, c := range person.GetCertificates() {
			if !person.IsRevoked(c) && slices.Contains(c.Sets, set) {
				return true
			}
		}
	}
	return IsDeployed(view, set)
}

// WasDeployer says whether the author of a record has had a deployer's certificate.
func WasDeployer(view registry.View, who string) bool {
	certificates := registry.Lookup[registry.Operator](view, registry.OperatorKey(who)).GetCertificates()
	return slices.ContainsFunc(certificates, func(c *registry.OperatorCertificate) bool { return len(c.Sets) > 0 })
}

// IsClaimed says whether a deployer has chosen a secret's name, or has set the last value of a set's
// secret. Only the former lets a purge delete the secret. The secret may be nil.
func IsClaimed(view registry.View, s *registry.Secret) bool {
	return s.GetClaimed() || s.GetSet() != "" && WasDeployer(view, s.Who)
}

// IsReservedSecret says whether the cluster or an admin's setting relies on the secret of a name,
// whether or not that is set yet. No deployer may create such a secret.
func IsReservedSecret(view registry.View, name string) bool {
	if name == unit.BackupSecretDefault || strings.HasPrefix(name, registry.LoginSecretPrefix) {
		return true
	}
	if registry.IsDNSSecret(view, name) {
		return true
	}
	for set := range registry.Under[string](view, registry.GrantsPrefix) {
		if slices.Contains(registry.GrantOf(view, set).GetBackupSecrets(), name) {
			return true
		}
	}
	return slices.Contains(adminsOptions(view), "password="+name)
}

// IsNamedAfter says whether a name is that of a set, or begins with it and a separator.
func IsNamedAfter(name, set string) bool {
	rest, begins := strings.CutPrefix(name, set)
	return begins && (rest == "" || strings.ContainsAny(rest[:1], "-_."))
}

// judgeNewVolumes keeps a deployer from taking a common name, into which an admin may import data later.
func (l *Ledger) judgeNewVolumes(m Member, needs []confine.Need) (found []unit.SyntaxError) {
	for _, need := range needs {
		isOwn := IsNamedAfter(strings.TrimPrefix(need.Name, "systemd-"), m.Set) // as a .volume file names it
		if need.Kind == confine.Volume && !isOwn && l.isFree(m.Set, need.Name) {
			found = append(found, unit.SyntaxError{File: string(m.Name), Line: need.Line,
				What: "the new volume " + need.Name + " takes a name that others may use later", Fix: fmt.Sprintf("begin its name with %s-", m.Set)})
		}
	}
	return found
}

// JudgeOperator finds what an operator's unit begins to share with the deployers of another set,
// who may have taken the name first. It is refused if that set is isolated, and else a warning.
func (l *Ledger) JudgeOperator(m Member) (refused []unit.SyntaxError) {
	held := l.heldBefore(m)
	for _, claim := range confine.Holds(m.Name, m.Text) {
		if slices.Contains(held, claim) {
			continue
		}
		for _, set := range l.owners(claim) {
			if set != SetOf(l.view, m.Name, m.Set) && IsDeployed(l.view, set) {
				refused = append(refused, l.restrict(set, "sharing", []unit.SyntaxError{{File: string(m.Name),
					What: fmt.Sprintf("the %s %s belongs to the application %s, whose deployers control it", claim.Kind, claim.Name, set),
					Fix:  "choose another name, or apply the unit with that application"}})...)
			}
		}
	}
	return refused
}

// owners returns the sets that have a volume, a network or a unit.
func (l *Ledger) owners(claim confine.Claim) []string {
	switch claim.Kind {
	case confine.Volume:
		return []string{registry.Lookup[registry.Owner](l.view, registry.VolumeOwnerKey(claim.Name)).GetSet()}
	case confine.Unit:
		return []string{l.member(unit.Name(claim.Name)).Set}
	case confine.Network:
		if !strings.HasSuffix(claim.Name, ".network") { // a file is found as a unit
			return l.users(claim)
		}
	}
	return nil
}

// JudgePushed is JudgeOperator for an image that a deployer may have pushed under a well-known name.
func (l *Ledger) JudgePushed(m Member, image *registry.Image, content func(unit.Hash) []byte) []unit.SyntaxError {
	if image.GetSet() == "" || !WasDeployer(l.view, image.Who) || len(confine.Check(m.Name, m.Text, content).Refused) == 0 {
		return nil
	}
	return l.restrict(image.Set, "images", []unit.SyntaxError{{File: string(m.Name),
		What: fmt.Sprintf("it is not confined, and gets the image that the deployer %s has chosen for %s", image.Who, image.Name),
		Fix:  "name the image by its digest, or apply the unit with another application"}})
}
