package ownership

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/confine"
)

// judgeData allows Copies=, Backup=, DataMax= and DataFree= as they are granted, or as the data has them already.
func (l *Ledger) judgeData(m Member, need confine.Need) (what, fix string) {
	if l.running {
		return "", ""
	}
	what, fix = judgeByGrant(m.Set, registry.GrantOf(l.view, m.Set), need)
	if what == "" || l.hasAlready(m, need.Claim) {
		return "", ""
	}
	return what, fix
}

func judgeByGrant(set string, g *registry.Grant, need confine.Need) (what, fix string) {
	ask := "ask an admin to run: clusterctl grant --set " + set
	switch need.Kind {
	case confine.Copies:
		if n, _ := strconv.Atoi(need.Name); n > int(g.GetCopies()) {
			return fmt.Sprintf("the application %s has no grant for Copies=%d", set, n), ask + " --copies " + need.Name
		}
	case confine.Backup:
		if secret, _, _ := strings.Cut(need.Name, " "); !slices.Contains(g.GetBackupSecrets(), secret) {
			return fmt.Sprintf("the application %s has no grant for backups with the secret %s", set, secret), ask + " --backup " + secret
		}
	case confine.DataFree:
		return "a deployer may not add or change DataFree=: it takes disk space from other applications", "ask an operator to apply it once"
	default:
		return "a deployer may not add or change DataMax=: it turns on quotas, which slow the volumes of other applications", "ask an operator to apply it once"
	}
	return "", ""
}

// hasAlready says whether the unit, its template or another user of its volumes asks the same.
func (l *Ledger) hasAlready(m Member, asked confine.Claim) bool {
	own := volumeClaims(m.Name, m.Text)
	isOwn := func(volume confine.Claim) bool { return slices.Contains(own, volume) }
	isAsked := func(need confine.Need) bool { return need.Claim == asked }
	return slices.ContainsFunc(l.unitsOf(m.Set), func(u *storedUnit) bool {
		isRelated := u.name == m.Name || m.Name.HasTemplate(u.name) || slices.ContainsFunc(u.volumes, isOwn)
		return isRelated && slices.ContainsFunc(u.data, isAsked)
	})
}

// volumeClaims are the volumes that a unit names, and the units of its .volume files.
func volumeClaims(name unit.Name, text []byte) []confine.Claim {
	claims := append(confine.Holds(name, text), confine.Claim{Kind: confine.Unit, Name: string(name)})
	return slices.DeleteFunc(claims, func(c confine.Claim) bool {
		isFile := c.Kind == confine.Unit && unit.MakesVolume(unit.Name(c.Name))
		return !isFile && c.Kind != confine.Volume
	})
}

// isForBackups says whether a unit of the set sends its backups to the repository in a secret.
func (l *Ledger) isForBackups(set, secret string) bool {
	usesIt := func(need confine.Need) bool {
		return need.Kind == confine.Backup && strings.HasPrefix(need.Name, secret+" ")
	}
	return slices.ContainsFunc(l.unitsOf(set), func(u *storedUnit) bool { return slices.ContainsFunc(u.data, usesIt) })
}
