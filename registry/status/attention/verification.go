package attention

import (
	"context"
	"strings"

	"github.com/clusterd/clusterd/registry/volume/verification"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

const verifyNow = "clusterctl backup --verify"

// OfRepositories asks the cluster for the backup repositories that are damaged, unread, or beside their data.
func OfRepositories(ctx context.Context, client Subjects) (all []Problem) {
	list, err := query(ctx, client, verification.ListCall)
	if hidesProblems(err) {
		return []Problem{unknown("backup repositories", err, "clusterctl status")}
	}
	for _, r := range list.Repositories {
		if p, has := OfRepository(r); has {
			all = append(all, p)
		}
		if p, has := ofLocalRepository(r); has {
			all = append(all, p)
		}
	}
	return all
}

// OfRepository says what is wrong with a backup repository; false when nothing is. An attempt without
// a result is no problem while there is time to repeat it, and ends none.
func OfRepository(r verification.Repository) (Problem, bool) {
	p := Problem{Code: CodeRepository, About: r.Name(), Subject: "repository " + r.ID}
	switch {
	case r.Damage != "":
		p.Kind = "damaged"
		p.Bad = true
		p.What = "is damaged, so backups of " + usersOf(r) + " may not restore: " + r.Damage
		p.Next = "repair it with the steps in clusterctl help snapshots; then: " + verifyNow
	case r.Overdue:
		p.Kind = "overdue"
		p.What = "was not read in time, so it is not known whether its backups are sound"
		p.Next = verifyNow
		if r.Failure != "" {
			p.What += ": " + r.Failure
			p.Next = "correct that; then: " + p.Next
		}
	default:
		return Problem{}, false
	}
	p.What = strings.Map(phrase.Printable, p.What)
	p.extent = p.Kind
	return p, true
}

func usersOf(r verification.Repository) string {
	switch {
	case len(r.Volumes) == 0:
		return "the cluster"
	case r.Cluster:
		return "the cluster and of " + phrase.SomeOf(r.Volumes)
	}
	return phrase.SomeOf(r.Volumes)
}
